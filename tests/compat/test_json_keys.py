"""The commands and the HTTP APIs still return every JSON key of each release."""

import time

from quorate.testing import simulate

from . import releases_with
from .deployment import TIMEOUT_S, exclusive_deployment
from .json_session import CHANGES, JsonSession
from .schedulers.workloads import Workloads
from .surface.json_keys import common_keys, describe_keys
from .surface.manifest import find_missing, read_manifest


def read_all_releases(name):
    """Merge the releases' manifests, so that one cluster can be checked against all of them."""
    merged = {}
    for release in releases_with(name):
        for subject, keys in read_manifest(release / name).items():
            merged.setdefault(subject, set()).update(keys)
    assert merged
    return merged


def test_schedulers_return_the_recorded_keys():
    async def scenario(cluster):
        workloads = Workloads(cluster)
        await workloads.create()
        return workloads.keys

    recorded = read_all_releases("surface/scheduler_json.txt")
    assert find_missing(recorded, simulate(scenario, agents=0)) == []


def test_commands_and_gateways_return_the_recorded_keys(tmp_path):
    recorded = read_all_releases("surface/json.txt")
    with exclusive_deployment(tmp_path) as deployment:
        session = JsonSession(deployment)
        # Some keys appear only once a task has started or has been measured.
        waiting, deadline_s = recorded.keys() - CHANGES, time.monotonic() + TIMEOUT_S
        while waiting and time.monotonic() < deadline_s:
            for subject in sorted(waiting):
                session.read(subject)
            waiting = {each for each in waiting if recorded[each] - session.keys[each]}
            time.sleep(0.2)
    assert find_missing(recorded, session.keys) == [], {
        each: session.errors[each] for each in waiting
    }


def test_keys_that_differ_between_runs_are_not_recorded():
    runs = [
        {"list": describe_keys([{"ports": [{"a b": 1}], "tasks": {name: {"state": 1}}}])}
        for name in ("task-1", "task-2")
    ]
    assert common_keys(runs) == {"list": ["[].ports[].a%20b", "[].tasks"]}
