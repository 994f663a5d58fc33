"""Services and stateful sets accept the fields that all kinds of workload share."""

import asyncio

import msgspec

from protocol.messages.values import SecretVariable, TaskFile
from schedulers.sdk.http.redaction import HIDDEN, redact
from schedulers.services.definitions.app_reader import read_app
from schedulers.services.definitions.common import ADDED_FIELDS
from schedulers.services.definitions.decoding import to_json
from schedulers.services.definitions.pod import read_pod
from schedulers.services.planning import translate

from .harness import scenario, started

MARATHON = {"secrets": {"key": {"source": "/team/db"}}, "env": {"KEY": {"secret": "key"}}}
VOLUME = {"containerPath": "data", "persistent": {"size": 10}}


def task_of(**fields):
    return translate(read_app({"id": "web"} | fields), "").spec.tasks[0]


def with_file(content="one", version=1, **fields):
    return {
        "id": "/web",
        "command": "serve",
        "cpus": 0.1,
        "instances": 2,
        "files": [{"path": "app.conf", "content": content}],
        "env": {"KEY": {"secret": "db", "secretVersion": version}},
    } | fields


def test_short_names_give_the_same_app_as_marathons_names():
    short = {
        "command": "serve",
        "image": "nginx",
        "limits": {"cpus": 2},
        "constraints": ["rack=r1"],
        "backoffSeconds": "5m",
        "healthChecks": [{"intervalSeconds": "500ms"}],
        "env": {"WaitSeconds": "5m"},
        "files": [],
    }
    marathon = {
        "cmd": "serve",
        "container": {"docker": {"image": "nginx"}},
        "resourceLimits": {"cpus": 2},
        "constraints": [["rack", "CLUSTER", "r1"]],
        "backoffSeconds": 300,
        "healthChecks": [{"intervalSeconds": 0.5}],
        "env": {"WaitSeconds": "5m"},
    }
    assert read_app(short | {"id": "a"}) == read_app(marathon | {"id": "a"})
    assert read_app(marathon | short | {"id": "a"}) == read_app(marathon | {"id": "a"})


def test_unset_shared_fields_are_not_stored():
    pod = read_pod({"id": "a", "containers": [{"name": "c", "command": "x", "cpus": 1}]})
    for part in (read_app({"id": "a", "cmd": "x", "secrets": []}), pod, pod.containers[0]):
        assert msgspec.to_builtins(part).keys().isdisjoint(ADDED_FIELDS)


def test_partial_update_of_the_image_keeps_the_volumes_and_the_files():
    app = read_app(with_file(image="a:1", container={"volumes": [VOLUME]}))
    updated = read_app({"image": "a:2"}, current=app)
    assert (updated.container.docker.image, updated.files) == ("a:2", app.files)
    assert updated.has_volumes


def test_marathon_secrets_need_no_shell_with_an_entry_point():
    volumes = [{"containerPath": "/etc/key", "secret": "key"}]
    task = task_of(image="postgres", container={"volumes": volumes}, **MARATHON)
    assert task.command == ()
    assert task.container.secret_variables == (SecretVariable("KEY", "team/db"),)
    assert task.container.files == (TaskFile("/etc/key", secret="team/db"),)


def test_marathon_secret_of_a_shell_command_keeps_its_script():
    task = task_of(cmd="serve", **MARATHON)
    assert "/secrets/team/db" in task.command[-1]
    assert not task.container.secret_variables


def test_redaction_hides_the_content_of_files():
    assert redact(to_json(read_app(with_file())))["files"] == [
        {"path": "app.conf", "content": HIDDEN}
    ]


@scenario()
async def test_changed_file_or_secret_version_is_planned_and_restarts_instances(cluster):
    api = await started(cluster)
    await api.apply(with_file())
    for changed, path in (
        (with_file("two"), "/files(0)/content"),
        (with_file("two", 2), "/env/KEY/secretVersion"),
    ):
        before = {task.description.task_id for task in cluster.tasks}
        ((action,),) = (await api.call("POST", "/v2/quorate/apply?dryRun=true", changed))["steps"]
        assert [each["path"] for each in action["changes"]] == [path]
        await api.apply(changed)
        assert len(cluster.tasks) == 2
        assert before.isdisjoint(task.description.task_id for task in cluster.tasks)
    assert "files" not in await api.app()
    assert "files" in (await api.get("/v2/quorate/services/web"))["definition"]


@scenario()
async def test_changed_file_or_secret_version_restarts_members_one_at_a_time(cluster):
    api = await started(cluster)

    def count(wanted):
        containers = (task.description.container for task in cluster.tasks)
        return sum(
            (each.files[0].content.decode(), each.secret_variables[0].secret_version) == wanted
            for each in containers
        )

    for wanted in (("one", 1), ("two", 1), ("two", 2)):
        definition = with_file(*wanted, container={"volumes": [VOLUME]}, minReadySeconds="2s")
        await api.call("POST", "/v2/quorate/stateful", definition)
        await cluster.until(lambda wanted=wanted: count(wanted) == 1)
        await asyncio.sleep(60)
        assert count(wanted) == 2


@scenario()
async def test_all_problems_are_reported_under_the_names_that_were_written(cluster):
    api = await started(cluster)
    first = with_file(cpu=1, image=" x", hostPaths=["x"], constraints=["?"], killSelection="ANY")
    group = {"id": "/shop", "apps": [{"id": "db", "command": "x", "limits": {"mem": 1}}]}
    response = await api.call("POST", "/v2/quorate/apply", [first, group], 422)
    names = ("cpu", "image", "hostPaths", "constraints(0)", "killSelection")
    assert {each["path"] for each in response["details"]} == {
        *(f"/(0)/{name}" for name in names),
        "/(1)/apps(0)/limits/mem",
    }
