"""The shared task fields in a batch job."""

import msgspec
import pytest

from protocol.messages.values import HostPath
from schedulers.batch.api.changes import _os_user
from schedulers.batch.api.views import describe
from schedulers.batch.definition import Definition, estimate_spec_bytes, make_spec
from schedulers.sdk import stored_size
from tests.unit.schedulers.batch.harness import scenario

MANY = {
    "env": {f"V{n}": {"secret": "db"} for n in range(64)},
    "secrets": [f"s{n}" for n in range(64)],
    "files": [{"path": f"f{n}", "content": "x" * 500} for n in range(64)],
    "hostPaths": [f"/{'a' * 200}/{n}" for n in range(64)],
    "devices": [f"/dev/d{n}" for n in range(64)],
}


@scenario()
async def test_fields_and_durations_survive_a_failover(cluster, batch):
    fields = {"hostPaths": ["/srv:ro"], "maxRuntimeSeconds": "5m", "retryDelaySeconds": "1m"}
    job = await batch.submit(key="a", cpus=100, limits={"cpus": 200}, **fields)
    await batch.fail_over()
    assert await batch.submit(key="a", cpus=100, limits={"cpus": 200}, **fields) == job
    definition = batch.scheduler.jobs[int(job)].record.definition
    (task,) = make_spec(definition, "default").tasks
    assert (task.completion_ns, definition.retry_delay_seconds) == (300 * 10**9, 60)
    assert task.container.isolation.host_paths == (HostPath("/srv", "/srv", is_read_only=True),)


@scenario(agents=0)
async def test_viewer_sees_no_content(cluster, batch):
    job = await batch.submit(files=[{"path": "a", "content": "private"}], env={"A": "private"})
    view = describe(batch.scheduler, batch.scheduler.jobs[int(job)], None, sees_values=False)
    assert view["definition"]["files"][0]["path"] == "a"
    assert "private" not in str(view)


@scenario(agents=0)
async def test_refusal_lists_every_faulty_field(cluster, batch):
    job = {"command": "true", "devices": ["/a"], "secrets": [""], "array": "9-1"}
    details = (await batch.http.post("/v1/jobs", json={"jobs": [job]})).json()["details"]
    paths = {f"/jobs(0)/{each}" for each in ("devices", "secrets", "array")}
    assert {each["path"] for each in details} == paths


@pytest.mark.parametrize("field", MANY)
def test_room_estimate_covers_the_field(field):
    job, plain = msgspec.convert({"command": "a", field: MANY[field]}, Definition), Definition("a")
    added = stored_size(make_spec(job, "")) - stored_size(make_spec(plain, ""))
    assert added <= estimate_spec_bytes(job)


def test_user_of_an_image_needs_permission_if_the_job_reaches_the_host():
    assert _os_user(Definition(image="debian", user="root")) == ""
    assert _os_user(Definition(image="debian", user="root", host_paths=("/srv",))) == "root"
