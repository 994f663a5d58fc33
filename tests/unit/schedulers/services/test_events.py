"""The order, the filter and the bound of the event stream."""

import json

from schedulers.services import events
from tests.unit.schedulers.services.harness import app_of, scenario, started


def parse(content):
    return [json.loads(line[6:]) for line in content.splitlines() if line.startswith(b"data: ")]


@scenario()
async def test_events_follow_the_order_of_the_changes(cluster):
    api = await started(cluster)
    bus = (await cluster.scheduler()).events
    with bus.subscribe((), "") as everything, bus.subscribe(["deployment_success"], "") as filtered:
        outcome = await api.apply(app_of())
        assert [each["eventType"] for each in parse(await everything.take())][2:] == [
            *("deployment_info", "group_change_success"),
            *("status_update_event", "instance_changed_event"),
            *("health_status_changed_event", "instance_health_changed_event"),
            *("deployment_step_success", "deployment_success"),
        ]
        assert [each["id"] for each in parse(await filtered.take())] == [outcome["id"]]
        cluster.tasks[0].fail_health_check()
        assert "unhealthy_instance_kill_event" in (await everything.take()).decode()


def test_a_subscriber_that_falls_behind_is_dropped():
    subscriber = events.Subscriber(())
    subscriber.push(bytes(events.BACKLOG_BYTES_MAX + 1))
    assert not subscriber.is_overrun
    subscriber.push(b"next")
    assert subscriber.is_overrun
