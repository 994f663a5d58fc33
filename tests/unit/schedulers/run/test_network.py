"""Words of the command line about the network."""

import pytest

from protocol.messages.values import Network, PublishedPort
from schedulers.run.errors import JobError
from schedulers.run.job import JobOptions, make_job
from schedulers.run.task_flags import make_container


def test_who_publishes_has_a_network_of_its_own_and_as_many_ports() -> None:
    job = make_job(JobOptions(("serve",), publish=("80", "53/udp"), receive_max="1.5G"))
    published = (PublishedPort(80, protocol="tcp"), PublishedPort(53, protocol="udp"))
    network = Network(is_own=True, published=published, receive_bits_max=1_500_000_000)
    assert job.members[""].description.container.network == network
    assert [demand.ports for demand in job.demands.values()] == [2]


def test_ports_of_the_machine_may_be_named() -> None:
    job = make_job(JobOptions(("serve",), publish=("31005:80", "31005:53/udp", "81")))
    published = job.members[""].description.container.network.published
    assert published[:2] == (PublishedPort(80, 31005, "tcp"), PublishedPort(53, 31005, "udp"))
    (demand,) = job.demands.values()
    assert (demand.resources.ranges, demand.ports) == ({"ports": ((31005, 31005),)}, 1)


def test_machines_network_is_what_nobody_asks_for() -> None:
    assert make_container("", (), "", "").network == Network()
    assert make_container("own", (), "", "500kbit").network == Network(
        is_own=True, send_bits_max=500_000
    )


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"network": "none"}, "invalid --network 'none': use host or bridge"),
        ({"network": "host", "publish": ("80",)}, "--send-max need --network bridge"),
        ({"publish": ("0",)}, "--publish '0' is not of the form 80, 53/udp or 31000:80"),
        ({"publish": ("80/sctp",)}, "--publish '80/sctp' is not of the form 80, 53/udp or"),
        ({"send_max": "fast"}, "--send-max 'fast': expected a rate such as 500k, 10M or 1.5G"),
    ],
)
def test_wrong_words_are_named(options: dict[str, object], text: str) -> None:
    with pytest.raises(JobError) as caught:
        make_job(JobOptions(("serve",), **options))  # type: ignore[arg-type]
    assert text in str(caught.value)
