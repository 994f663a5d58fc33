"""The task template builds descriptions, and refuses them by the masters' rules."""

from dataclasses import replace

import pytest

from protocol.messages.values import HostPath, SecretVariable, TaskFile, Uri, Variable
from protocol.model.description import check_description
from schedulers.sdk import FieldError, File, Limits, SecretValue, TaskFields, TaskTemplate
from schedulers.sdk.template import GRACE_MAX_NS, resources_of

BASE = TaskTemplate(command="serve", resources=resources_of(1, 64))


def test_all_basics_reach_a_description_that_the_masters_accept():
    fields = TaskFields(
        limits=Limits(cpus=2),
        secrets=("tls/key",),
        files=(File("./etc/app.conf", content="a=1", mode="0600"), File("/key", secret="db")),
        host_paths=("/shared/:ro", "/data:/mnt"),
        devices=("/dev/fuse",),
    )
    env = {"MODE": "fast", "PASSWORD": SecretValue("db", 3)}
    task = replace(BASE, image="debian:12", env=env, fields=fields, time_limit_s=1.5).build()
    assert check_description(replace(task, task_id="t"), GRACE_MAX_NS) is None
    assert task.command == ("/bin/sh", "-c", "serve")
    assert task.container.image.ignores_entrypoint
    assert task.environment == (Variable("MODE", "fast"),)
    assert task.container.secret_variables == (SecretVariable("PASSWORD", "db", 3),)
    assert task.container.files == (
        TaskFile("etc/app.conf", b"a=1", mode=0o600),
        TaskFile("/key", secret="db"),
    )
    assert task.container.isolation.host_paths == (
        HostPath("/shared", "/shared", is_read_only=True),
        HostPath("/data", "/mnt"),
    )
    assert (task.limits, task.completion_ns) == (resources_of(2), 1_500_000_000)


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"command": ""}, "command"),
        ({"image": " debian"}, "image"),
        ({"env": {"A=B": "c"}}, "env"),
        ({"env": {"A": SecretValue("../db")}}, "env"),
        ({"env": {"A": "x" * 300_000}}, "env"),
        ({"uris": (Uri("http://host/a", filename=".."),)}, "uris"),
        ({"fields": TaskFields(limits=Limits(cpus=0.5))}, "limits"),
        ({"fields": TaskFields(files=(File("../a"),))}, "files"),
        ({"fields": TaskFields(files=(File("a"), File("a/b")))}, "files"),
        ({"fields": TaskFields(files=(File("a", content="x", secret="db"),))}, "files"),
        ({"fields": TaskFields(host_paths=("relative",))}, "hostPaths"),
        ({"fields": TaskFields(host_paths=("/a:/b:/c",))}, "hostPaths"),
        ({"fields": TaskFields(devices=("/etc/passwd",))}, "devices"),
    ],
)
def test_a_problem_names_its_field(changes, field):
    with pytest.raises(FieldError) as raised:
        replace(BASE, **changes).build()
    assert raised.value.field == field
    assert "task …" not in raised.value.problem


def test_all_problems_are_listed_under_the_schedulers_own_names():
    template = replace(BASE, command="", env={"": "x"}, field_names={"env": "environment"})
    assert [each.field for each in template.problems()] == ["command", "environment"]
