"""Drive the services scheduler with the unmodified PyPI client `marathon`.

Usage: python marathon_client.py URL PRINCIPAL SECRET. It imports nothing of Quorate, so it also
runs on Python 3.9. From Python 3.10 on, the client cannot encode nested models, because its
`util.py` uses `collections.Iterable`. There the script sends only definitions without them.
"""

import collections
import queue
import sys
import threading
import time

import marathon
from marathon.exceptions import ConflictError, MarathonHttpError, NotFoundError
from marathon.models import MarathonApp, MarathonConstraint, MarathonGroup
from marathon.models.app import MarathonHealthCheck, PortDefinition

SLEEP = "while :; do sleep 1; done"
SMALL = {"cpus": 0.05, "mem": 32}
WAIT_S_MAX = 120


def wait_for(look):
    deadline = time.monotonic() + WAIT_S_MAX
    while not look():
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.1)


def settle(client):
    wait_for(lambda: not client.list_deployments())


def refusal(kind, call, *arguments):
    try:
        call(*arguments)
    except kind as error:
        return error
    raise AssertionError(f"{call.__name__} did not raise {kind.__name__}")


def follow(client):
    """Return a queue of events, once the stream is open."""
    events = queue.Queue()

    def read():
        for event in client.event_stream():
            events.put(event)

    threading.Thread(target=read, daemon=True).start()
    assert events.get(timeout=WAIT_S_MAX).event_type == "event_stream_attached"
    return events


def flat_definitions(client):
    assert client.ping() == b"pong"
    assert client.get_info().leader == client.get_leader()["leader"]
    events = follow(client)
    labels = {"team": "shop", "QUORATE_MIN_READY_SECONDS": "0"}
    created = client.create_app("/client/a", MarathonApp(cmd=SLEEP, labels=labels, **SMALL))
    assert (created.id, len(created.deployments)) == ("/client/a", 1)
    settle(client)
    client.scale_app("/client/a", delta=1)
    settle(client)
    app = client.get_app("/client/a", embed_task_stats=True, embed_readiness=True)
    assert app.tasks_running == app.task_stats.total_summary.stats.counts.running == 2
    assert [each.id for each in client.list_apps(label="team==shop", embed_tasks=True)] == [app.id]
    assert client.kill_task(app.id, app.tasks[0].id, scale=True)["deploymentId"]
    settle(client)
    assert [each.id for each in client.list_tasks(app.id)] == [app.tasks[1].id]
    assert app.port_definitions[0].port in [each.service_port for each in client.list_endpoints()]
    assert client.get_version(app.id, client.list_versions(app.id)[-1]).instances == 1
    assert client.get_group("/client").apps[0].id == app.id
    assert "/client" in [each.id for each in client.list_groups()]

    assert (
        refusal(MarathonHttpError, client.update_app, app.id, MarathonApp(cpus=900)).status_code
        == 422
    )
    stuck = client.update_app(app.id, MarathonApp(cpus=900), force=True)
    refusal(ConflictError, client.restart_app, app.id)
    assert client.list_deployments()[0].current_actions[0].app == app.id
    assert client.list_queue(embed_last_unused_offers=True)[0].count == 1
    client.reset_delay(app.id)
    client.delete_deployment(stuck["deploymentId"])
    settle(client)
    assert client.get_metrics()["gauges"]
    assert len(client.kill_tasks(app.id)) == 1
    client.delete_group("/client")
    refusal(NotFoundError, client.get_app, app.id)
    seen = set()
    while "app_terminated_event" not in seen:
        seen.add(events.get(timeout=WAIT_S_MAX).event_type)
    assert seen >= {
        "api_post_event",
        "status_update_event",
        "deployment_info",
        "deployment_success",
    }
    settle(client)


def nested_definitions(client):
    check = MarathonHealthCheck(protocol="COMMAND", command="true", interval_seconds=1)
    parts = {
        "health_checks": [check],
        "constraints": [MarathonConstraint("hostname", "MAX_PER", "4")],
        "port_definitions": [PortDefinition(port=0, name="http")],
    }
    db = MarathonApp(id="db", cmd=SLEEP, **SMALL)
    web = MarathonApp(id="web", cmd=SLEEP, dependencies=["db"], **SMALL, **parts)
    client.create_group(MarathonGroup(id="/nested", apps=[db, web]))
    settle(client)
    app = client.get_app("/nested/web")
    assert app.tasks[0].health_check_results[0].alive
    first = app.version
    app.env = {"COLOR": "blue"}
    client.update_app(app.id, app)
    settle(client)
    client.update_apps([client.get_app(app.id)], minimal=False)
    assert not client.list_deployments()
    client.rollback_app(app.id, first)
    settle(client)
    assert client.get_app(app.id).env == {}
    client.create_app("/nested/whole", MarathonApp(cmd=SLEEP, **SMALL, **parts), minimal=False)
    client.scale_group("/nested", 1)
    settle(client)
    client.delete_group("/nested")
    settle(client)


if __name__ == "__main__":
    url, principal, secret = sys.argv[1:]
    connected = marathon.MarathonClient(url, principal, secret, timeout=WAIT_S_MAX)
    flat_definitions(connected)
    if hasattr(collections, "Iterable"):
        nested_definitions(connected)
        print("nested definitions work")
    print("flat definitions work")
