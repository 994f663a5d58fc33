"""Spellings of resource lists, attributes and constraints."""

import json

import pytest

from protocol.constraints import format_constraint, parse_constraint
from protocol.model.quantities import parse_quantities
from protocol.parsing.attributes import parse_attribute_list
from protocol.parsing.constraints import parse_constraints
from protocol.resources import Resources, parse_resources

MESOS = [
    {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.5}, "role": "*"},
    {"name": "mem", "type": "SCALAR", "scalar": {"value": 4096.0}},
    {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 80, "end": 90}]}},
]


@pytest.mark.parametrize(
    "text",
    [
        "cpus:0.5;mem:4096;ports:[80-90]",
        "cpu=500m,memory=4Gi,ports=[80-85, 86 - 90]",
        "CPUS(*): .5\nMem: 4g\nports: 80-90\n",
        '{"cpus": 5e-1, "mem": {"value": 4096}, "ports": "[80-90]"}',
        json.dumps(MESOS, indent=2),
    ],
)
def test_spellings_of_a_resource_list_are_equal(text):
    expected = Resources({"cpus": 500, "mem": 4 << 30}, {"ports": ((80, 90),)})
    assert parse_resources(text) == expected


def test_mesos_set_is_read():
    text = '[{"name": "zones", "type": "SET", "set": {"item": ["b", "a"]}}]'
    assert parse_resources(text) == Resources(sets={"zones": ("a", "b")})


def test_quantities_use_the_same_names():
    assert parse_quantities("cpu:1;memory:512") == {"cpus": 1000, "mem": 512 << 20}
    assert parse_quantities("gpu:0,ports:3") == {"gpu": 0, "ports": 3000}


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("cpu:500", "MHz"),
        ("cpus:0;cpu:2", "given twice"),
        ("cpus:1,5", "decimal point"),
        ("cpus(web):2", r"remove \(web\)"),
        ("ports:[1-70000]", "highest port"),
        ('{"cpus": NaN}', "finite"),
        ('{"cpus": 1e999999}', "expected a number"),
        ('{"cpus": true}', "expected JSON"),
        ('{"cpus": 1, "cpus": 2}', "twice"),
        ('[{"name": "cpus", "type": "SET", "scalar": {"value": 1}}]', "expected JSON"),
        ('[{"name": "disk", "scalar": {"value": 1}, "disk": {}}]', "not supported"),
        pytest.param("[" * 5000, "nested", id="deep"),
    ],
)
def test_ambiguous_resources_are_refused(text, error):
    with pytest.raises(ValueError, match=error):
        parse_resources(text)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("rack:r1,zone:a", {"rack": "r1", "zone": "a"}),
        ("rack=r1,  zone==a", {"rack": "r1", "zone": "a"}),
        ("disks:ssd,hdd,zone:a", {"disks": "ssd,hdd", "zone": "a"}),
        ("gen:[1-4,8-9];os:Debian 12", {"gen": "[1-4,8-9]", "os": "Debian 12"}),
        ('peers:"a:1,b:2";url:http://a:80', {"peers": "a:1,b:2", "url": "http://a:80"}),
    ],
)
def test_attributes_are_split_only_before_a_name(text, expected):
    assert parse_attribute_list(text) == expected


@pytest.mark.parametrize("text", ["rack:r1 zone:a", "peers:a:1,b:2", "rack!=r1", '{"rack":"r1"}'])
def test_ambiguous_attributes_are_refused(text):
    with pytest.raises(ValueError, match=r"ambiguous|name:value"):
        parse_attribute_list(text)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("rack=r1,r2", ["rack=r1,r2"]),
        ("rack=r1,r2,zone=a", ["rack=r1,r2", "zone=a"]),
        ("rack!=r9;zone!=b", ["rack!=r9", "zone!=b"]),
        ("rack == 'r1' && gen>3 and gen<4", ["rack=r1", "gen>=3.001", "gen<=3.999"]),
        ("rack in (r1, r2),zone notin (b),!gpu", ["rack=r1,r2", "zone!=b", "no gpu"]),
        ("hostname=~db-[0-9]{1,3},zone=a", ["hostname~db-[0-9]{1,3}", "zone=a"]),
        ("node.labels.rack!=r1", ["rack!=r1"]),
        ("node.id!=a1", ["agent!=a1"]),
        ("rack~=r.*,zone!~=b.*", ["rack~r.*", "zone!~b.*"]),
        ("url=http://a:80", ["url=http://a:80"]),
    ],
)
def test_selectors_are_understood(text, expected):
    assert [format_constraint(each) for each in parse_constraints(text)] == expected


@pytest.mark.parametrize(
    "text",
    [
        *("", "rack=,", "rack!=r*", "rack!=r1|r2", "rack!=r1;r2", "rack!=[r1,r2]", "gen=>3"),
        *("rack!=r1 zone!=a", "rack!=r1 or zone!=a", "${meta.rack}!=r1", "gen<>3", "rack!==r1"),
        "rack!=r1,zone:a",
    ],
)
def test_unsupported_selector_is_refused(text):
    with pytest.raises(ValueError, match="constraint"):
        parse_constraints(text)


def test_parser_of_one_constraint_refuses_several():
    with pytest.raises(ValueError, match="several constraints"):
        parse_constraint("rack=r1,zone=a")
