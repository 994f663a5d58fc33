"""Addresses, subnets and files of containers' networks, without a network."""

from ipaddress import IPv4Network
from pathlib import Path

from agent.containerizer.network.endpoints import (
    choose_address,
    choose_subnet,
    mac_address_of,
    name_device,
)
from agent.containerizer.network.etc_files import find_resolvers, write_files

SUBNET = IPv4Network("10.0.0.0/29")


def test_addresses_are_given_in_turn_and_never_twice() -> None:
    taken: list[str] = []
    last = ""
    while (address := choose_address(SUBNET, taken, last)) is not None:
        taken.append(address)
        last = address
    assert taken == [f"10.0.0.{number}" for number in range(2, 7)]
    taken.remove("10.0.0.3")
    assert choose_address(SUBNET, taken, last) == "10.0.0.3"


def test_address_that_was_freed_returns_last() -> None:
    assert choose_address(SUBNET, (), "10.0.0.2") == "10.0.0.3"
    assert choose_address(SUBNET, (), "10.0.0.6") == "10.0.0.2"
    assert choose_address(SUBNET, (), "192.168.0.1") == "10.0.0.2"  # of another subnet, before


def test_subnet_is_the_first_that_leads_nowhere_else() -> None:
    pool = IPv4Network("10.0.0.0/22")
    taken = [IPv4Network("10.0.0.128/25"), IPv4Network("10.0.1.7/32")]
    assert choose_subnet(pool, 24, taken) == IPv4Network("10.0.2.0/24")
    assert choose_subnet(pool, 24, [IPv4Network("10.0.0.0/8")]) is None


def test_names_fit_the_kernel_and_follow_from_addresses() -> None:
    largest = IPv4Network("10.1.0.0/16")
    assert name_device("qrt0123456", largest, "10.1.255.254") == "qrt0123456-fffe"
    assert len("qrt0123456-fffe") == 15
    assert mac_address_of("10.1.255.254") == "02:51:0a:01:ff:fe"


def test_servers_that_only_the_machine_reaches_are_left_out(tmp_path: Path) -> None:
    stub, real = tmp_path / "stub", tmp_path / "real"
    stub.write_text("# by a resolver\nnameserver 127.0.0.53\noptions edns0\nsearch example.org\n")
    real.write_text("nameserver 10.0.0.53\nnameserver ::1\nsearch example.org\n")
    paths = (str(tmp_path / "none"), str(stub), str(real))
    assert find_resolvers((), paths) == "nameserver 10.0.0.53\nsearch example.org\n"
    told = "nameserver 9.9.9.9\noptions edns0\nsearch example.org\n"
    assert find_resolvers(("9.9.9.9",), paths) == told
    assert find_resolvers((), paths[:2]) == "options edns0\nsearch example.org\n"


def test_container_knows_itself_and_the_machine(tmp_path: Path) -> None:
    binds = write_files(str(tmp_path), (("10.0.0.2", "box"), ("10.0.0.1", "machine")), ("9.9.9.9",))
    assert [path for _, path in binds] == ["/etc/hosts", "/etc/resolv.conf"]
    hosts = Path(binds[0][0]).read_text().splitlines()
    assert hosts[0] == "127.0.0.1 localhost"
    assert hosts[-2:] == ["10.0.0.2 box", "10.0.0.1 machine"]
    assert Path(binds[1][0]).read_text().startswith("nameserver 9.9.9.9\n")
