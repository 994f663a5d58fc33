"""Published ports: which of a task's ports lead where, and what cannot be."""

import pytest

from protocol.messages.values import Network, PublishedPort
from protocol.model.port_mappings import (
    PUBLISHED_MAX,
    find_published,
    format_published,
    resolve_published,
    validate_network,
)
from protocol.resources import parse_resources

TWO = parse_resources("cpus:1;ports:[31000-31001]")


def own(*published: PublishedPort, **limits: int) -> Network:
    return Network(is_own=True, published=published, **limits)


def test_ports_are_published_under_their_own_numbers_unless_others_are_named() -> None:
    assert resolve_published(own(), TWO) == (
        PublishedPort(31000, 31000, "tcp"),
        PublishedPort(31000, 31000, "udp"),
        PublishedPort(31001, 31001, "tcp"),
        PublishedPort(31001, 31001, "udp"),
    )


def test_ports_left_open_are_the_lowest_that_nobody_named() -> None:
    network = own(PublishedPort(80), PublishedPort(53, 31000, "udp"))
    settled = (PublishedPort(80, 31001, "tcp"), PublishedPort(53, 31000, "udp"))
    assert resolve_published(network, TWO) == settled


def test_one_port_of_the_machine_may_lead_on_by_both_protocols() -> None:
    network = own(PublishedPort(53, 31000, "tcp"), PublishedPort(53, 31000, "udp"))
    assert resolve_published(network, TWO) == network.published


@pytest.mark.parametrize(
    ("network", "fault"),
    [
        (own(), ""),
        (Network(), ""),
        (own(receive_bits_max=8000), ""),
        (own(receive_bits_max=7999), "the rate limit of 7999 bit/s is below the minimum of 8000"),
        (Network(send_bits_max=8000), "published ports and rate limits need a bridge network"),
        (own(PublishedPort(0)), "0/tcp is not a valid tcp or udp port"),
        (own(PublishedPort(80, protocol="sctp")), "80/sctp is not a valid tcp or udp port"),
        (own(PublishedPort(80, 80)), "host port 80 is not among the task's resources"),
        (own(*3 * [PublishedPort(80)]), "the task publishes 3 ports but has only 2"),
        (
            own(*2 * [PublishedPort(80, 31000)]),
            "one host port is mapped to two container ports",
        ),
        (own(*65 * [PublishedPort(80)]), f"65 ports are published; the limit is {PUBLISHED_MAX}"),
    ],
)
def test_fault_names_what_cannot_be(network: Network, fault: str) -> None:
    assert validate_network(network, TWO) == fault


def test_people_read_where_a_task_is_reached() -> None:
    found = find_published(own(PublishedPort(80)), TWO, 10)
    assert [format_published(port) for port in found] == ["31000 (80/tcp)"]
    found = find_published(Network(), TWO, 1)
    assert [format_published(port) for port in found] == ["31000"]
