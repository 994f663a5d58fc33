"""`capacity size --apply` takes each service's size from that service's own history."""

import pytest

from observability.capacity.workloads import Workload
from quorate.cli.commands.capacity.ownership import match_services
from quorate.cli.target import CommandError


def parse(text):
    return Workload(*text.split(",")) if "," in text else Workload("", "", text)


def match(history, cluster=()):
    running = {parse("services,eng,/report"), *map(parse, cluster)}
    return match_services(map(parse, history), "services", {"/report": "eng"}, lambda: running)


@pytest.mark.parametrize(
    ("history", "cluster", "own"),
    [
        (["report"], [], "report"),
        (["/report", "report"], ["cron,eng,report"], "/report"),
        (["report", "/report"], [], "/report"),
        ([",eng,report"], ["cron,data,report"], ",eng,report"),
        (["cron,eng,report", "services,eng,report"], ["cron,eng,report"], "services,eng,report"),
        (["services,data,/report", "services,eng,/report"], [], "services,eng,/report"),
        (["staging,eng,/report", "services,eng,/report"], [], "services,eng,/report"),
    ],
)
def test_service_gets_its_own_history(history, cluster, own):
    assert match(history, cluster) == {"/report": parse(own)}


@pytest.mark.parametrize(
    "other", ["cron,eng,report", "staging,eng,/report", "services,data,/report"]
)
def test_history_of_another_scheduler_or_role_is_not_used(other):
    assert match([other]) == {}


@pytest.mark.parametrize(
    ("history", "cluster"),
    [
        (["report"], ["cron,eng,report"]),
        (["/report"], ["staging,eng,/report"]),
        (["/report", "services,eng,/report"], []),
    ],
)
def test_ambiguous_name_is_refused_with_the_remedy(history, cluster):
    with pytest.raises(CommandError, match="add the columns scheduler and role"):
        match(history, cluster)
