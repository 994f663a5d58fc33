"""Reading usage history from CSV."""

import pytest

from observability.capacity.cost import divide_bill
from observability.capacity.csv_history import parse_csv, read_csv
from observability.capacity.series import HistoryError

HEADER = "time,name,resource,value\n"


@pytest.mark.parametrize(
    "text",
    [
        HEADER + "0,web,cpus,0.5\n60,web,cpus,2\n",
        HEADER + "60,web,cpus,2\n\n,,,\n0,web,cpus,5e-1\n60,web,cpus,2.0\n120,web,cpus,\n",
        HEADER + "1970-01-01T00:00:00Z, web, CPU, .5\n1970-01-01 01:01:00+01:00,web,cpus,2",
        'Value;Note;Resource;Name;Time\n0,5;"a;b";cpus;web;0\n2;;cpus;web;60\n',
        "sep=,\nUsage report\n" + HEADER + '"0","web","cpus","0.5"\n60,web,cpus,2,\n',
        HEADER.replace(",", "\t") + "0\tweb\tcpus\t0.5\n60\tweb\tcpus\t2\n90\tweb\tcpus\tNaN\n",
    ],
)
def test_ordinary_spellings_give_the_same_series(text):
    [found] = parse_csv(text, "f.csv")
    assert (found.name, found.resource) == ("web", "cpus")
    assert (found.times_s.tolist(), found.values.tolist()) == ([0, 60], [0.5, 2])


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "the first line must name each of the columns"),
        ("0,web,cpus,1\n", "but it is '0,web,cpus,1'"),
        (HEADER, "has no samples"),
        (HEADER + "0,web,cpus\n", "line 2: expected 4 columns, but found 3"),
        (HEADER + "0,web,cpus,1,5\n", "line 2: expected 4 columns, but found 5"),
        (HEADER + '0,"web,cpus,1\n', "line 2: unexpected end of data"),
        (HEADER + "0,,cpus,1\n", "line 2: the name or the resource is empty"),
        (HEADER + "now,web,cpus,1\n", "line 2: 'now' is not a time"),
        (HEADER + "01/02/2026,web,cpus,1\n", "line 2: '01/02/2026' is not a time"),
        (HEADER + "1767571200000,web,cpus,1\n", "use seconds, not milliseconds"),
        (HEADER + "0,web,mem,1GiB\n", "without a unit"),
        (HEADER + "0,web,mem,-1\n", "'-1' is not a valid value"),
        (HEADER + "0,web,mem,inf\n", "'inf' is not a valid value"),
        (HEADER + "0,web,mem,1\n0,web,mem,2\n", "line 3: 'web' has two values"),
        (HEADER.replace(",", ";") + "0;web;mem;1,024\n", "the comma in '1,024' is ambiguous"),
    ],
)
def test_malformed_file_is_refused_with_the_line_and_the_cause(text, message):
    with pytest.raises(HistoryError, match=message):
        parse_csv(text, "f.csv")


def test_file_may_be_utf16_and_must_exist(tmp_path):
    path = tmp_path / "usage.csv"
    with pytest.raises(HistoryError, match="No such file"):
        read_csv(str(path))
    path.write_text(HEADER + "0,wéb,memory,7\n", "utf-16", newline="\r\n")
    assert [(each.name, each.resource) for each in read_csv(str(path))] == [("wéb", "mem")]


def test_scheduler_and_role_tell_workloads_of_one_name_apart():
    rows = ("web,cpus,1,eng,services", "web,cpus,3,data,cron", "capacity,cpus,4,data,cron")
    text = "".join(f"{at},{each}\n" for each in (*rows, "capacity,cpus,10") for at in (0, 60))
    history = parse_csv(f"time,name,resource,value,Role,scheduler\n{text}", "f.csv")
    names = ["capacity", "cron:data:capacity", "cron:data:web", "services:eng:web"]
    assert [each.name for each in history] == names
    charges = divide_bill(history, {}, total=100).charges
    assert {each.name: each.cost for each in charges} == {"data": 70, "eng": 10, "(idle)": 20}
