"""DNS records and the HAProxy configuration for a list of endpoints."""

import dns.flags
import dns.message
import dns.rcode
import pytest
from hypothesis import given
from hypothesis import strategies as st

from schedulers.services.discovery.haproxy import HEADER, render_config
from schedulers.services.discovery.records import Backend, Endpoint
from schedulers.services.discovery.zone import RECORDS_MAX, Zone

BACKENDS = (Backend("t1", "10.0.0.1", 31000), Backend("t2", "fd00::2", 31001))


def endpoint(service="/shop/web", index=0, name="http", protocol="tcp", port=80, **fields):
    fields = {"labels": {}, "backends": BACKENDS} | fields
    return Endpoint(service, index, name, protocol, port, **fields)


ZONE = Zone(
    "quorate",
    [
        endpoint(),
        endpoint(index=1, name="stats", protocol="udp", backends=(Backend("t1", "10.0.0.1", 9),)),
        endpoint("/idle", backends=()),
        endpoint(f"/{'x' * 70}"),
        endpoint("/many", backends=tuple(Backend("t", f"10.1.0.{n % 250}", n) for n in range(999))),
    ],
    str,
)


def ask(name, kind, *, is_tcp=False):
    query = dns.message.make_query(name, kind).to_wire()
    return dns.message.from_wire(ZONE.respond(query, is_tcp=is_tcp))


def texts(section):
    return sorted(record.to_text() for records in section for record in records)


def test_service_name_has_addresses_and_named_ports_have_srv_records():
    assert texts(ask("WEB.shop.quorate", "A").answer) == ["10.0.0.1"]
    assert texts(ask("web.shop.quorate", "AAAA").answer) == ["fd00::2"]
    stats = ask("_stats._udp.web.shop.quorate", "SRV")
    assert texts(stats.answer) == ["0 1 9 10-0-0-1._hosts.quorate."]
    assert texts(stats.additional) == ["10.0.0.1"]
    assert sorted(each.port for each in ask("web.shop.quorate", "SRV").answer[0]) == [31000, 31001]


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("idle.quorate", dns.rcode.NOERROR),
        ("shop.quorate", dns.rcode.NOERROR),
        ("absent.quorate", dns.rcode.NXDOMAIN),
        ("example.org", dns.rcode.REFUSED),
    ],
)
def test_names_without_records(name, code):
    response = ask(name, "A")
    assert (response.rcode(), response.answer) == (code, [])


def test_large_answer_is_truncated_over_udp_and_bounded_over_tcp():
    assert ask("many.quorate", "SRV").flags & dns.flags.TC
    assert len(ask("many.quorate", "SRV", is_tcp=True).answer[0]) == RECORDS_MAX


@given(st.binary(max_size=40), st.integers(0, 33))
def test_damaged_query_never_raises(noise, position):
    query = dns.message.make_query("web.shop.quorate", "A", id=1).to_wire()
    response = ZONE.respond(query[:position] + noise + query[position + len(noise) :], is_tcp=False)
    assert response is None or response[2] & 0x80


def test_haproxy_gets_one_listener_for_each_tcp_service_port():
    endpoints = [
        endpoint(),
        endpoint("/db", name="mysql", port=3306, backends=()),
        endpoint("/raw", port=81, labels={"HAPROXY_0_MODE": "tcp"}, backends=()),
        endpoint("/udp", protocol="udp"),
        endpoint("/pod", port=0),
    ]
    web, db, raw = render_config(endpoints, "127.0.0.2").removeprefix(HEADER).split("\nlisten ")[1:]
    assert [line.strip() for line in web.splitlines()] == [
        "shop_web_80",
        "bind 127.0.0.2:80",
        "mode http",
        "option forwardfor",
        "server t1 10.0.0.1:31000",
        "server t2 fd00::2:31001",
    ]
    assert "mode tcp" in db and "mode tcp" in raw


def test_names_and_hosts_cannot_add_lines_to_the_haproxy_configuration():
    backends = (Backend("t\nuser root", "h", 1), Backend("t", "h\nuser root", 1))
    config = render_config([endpoint("/a\nuser root", backends=backends)], "127.0.0.1")
    assert "user root" not in config and config.count("    server ") == 1
