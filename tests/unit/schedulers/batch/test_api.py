"""Idempotent submission, listings and refusals of the batch scheduler's API."""

import pytest

from schedulers.batch.arrays import format_indexes, parse_array
from tests.unit.schedulers.batch.harness import scenario

FAULTS = (
    ({"command": " "}, "command: the job has no command"),
    ({"command": ["a\0"]}, "command: the command of the task contains a NUL"),
    ({"comand": "true"}, "comand: this field is not known"),
    ({"cpus": 0}, "cpus: expected"),
    ({"priority": 101}, "priority: expected"),
    ({"array": 10}, "array: '10' is ambiguous; write 1-10"),
    ({"array": 0}, "array: '0' is ambiguous"),
    ({"array": "9-1"}, "array: '9-1' is empty"),
    ({"array": "1-3,3"}, "array: the index 3 appears twice"),
    ({"array": "1-999999999"}, "array: it has 999999999 elements"),
    ({"maxParallel": 2}, "maxParallel: it applies only to an array"),
    ({"role": "other"}, "role: the scheduler lacks the role 'other'; use default"),
    ({"constraints": ["rack=r1", "=="]}, "constraints[1]: "),
    ({"env": {"A=B": "1"}}, "env: the task has an invalid variable 'A=B'"),
    ({"env": {"A": "x" * 70_000}}, "env: the job exceeds"),
    ({"uris": [""]}, "uris: the task has an invalid URI"),
    ({"image": " debian"}, "image: invalid image name"),
    ({"env": {"A": {"secret": "a//b"}}}, "env: secret 'a//b'"),
    ({"limits": {"cpus": 0.5}}, "limits: limits of the task: cpus 0.5 is less than"),
    ({"hostPaths": ["data"]}, "hostPaths: 'data'"),
    ({"files": [{"path": "../a"}]}, "files: file '../a'"),
    ({"files": [{"path": "a", "content": "x" * 70_000}]}, "files: the job exceeds"),
    ({"maxRuntimeSeconds": "soon"}, "maxRuntimeSeconds: "),
    ({"name": "a\nb"}, "name: it contains a control character"),
    ({"key": "first"}, "key: two jobs have the key 'first'"),
)


@pytest.mark.parametrize(
    ("text", "indexes"),
    [("1-3", "1-3"), (" 0 - 20 : 10 ", "0,10,20"), ("9, 1..3", "1-3,9"), ("5-5", "5")],
)
def test_spellings_of_an_array(text, indexes):
    assert format_indexes(parse_array(text)) == indexes


@scenario(agents=0)
async def test_bad_job_is_refused_with_its_field_and_queues_nothing(cluster, batch):
    for fields, message in FAULTS:
        jobs = [{"command": "true", "key": "first"}, {"command": "true"} | fields]
        response = await batch.http.post("/v1/jobs", json={"jobs": jobs})
        assert response.status_code == 400, fields
        assert response.json()["message"].startswith(f"jobs[1].{message}")
    assert await batch.call("GET", "/v1/jobs") == {"jobs": [], "more": False}


@scenario()
async def test_key_returns_the_first_job_also_after_a_failover(cluster, batch):
    first = await batch.submit(command="true", key="nightly")
    await batch.fail_over()
    assert await batch.submit(command="true", key="nightly") == first
    await batch.ended(first)
    assert await batch.submit(command="true", key="nightly") == first
    jobs = [{"command": "true"}, {"command": "false", "key": "nightly"}]
    conflict = await batch.http.post("/v1/jobs", json={"owner": "web", "jobs": jobs})
    assert conflict.status_code == 409
    assert (len(batch.scheduler.jobs), len(cluster.launches)) == (1, 1)
    assert await batch.submit("data", command="true", key="nightly") != first


@scenario(agents=0)
async def test_list_is_filtered_and_paged(cluster, batch):
    for owner in ("web", "data", "web", "web"):
        await batch.submit(owner)
    await batch.cancel(3)

    async def listed(query):
        page = await batch.call("GET", f"/v1/jobs?{query}")
        return "".join(job["id"] for job in page["jobs"]), page["more"]

    assert await listed("owner=web&limit=2") == ("13", True)
    assert await listed("owner=web&after=3") == ("4", False)
    assert await listed("state=cancelled&state=running") == ("3", False)
    assert await listed("name=data") == ("2", False)
    for query in ("state=done", "limit=-1", "after=x"):
        assert (await batch.http.get(f"/v1/jobs?{query}")).status_code == 400


@scenario(agents=0)
async def test_cancellation_with_an_unknown_id_cancels_nothing(cluster, batch):
    await batch.submit(array="1-3")
    for unknown, status in (("2", 404), ("1.4", 404), ("one", 400)):
        response = await batch.http.post("/v1/cancel", json={"ids": ["1", unknown]})
        assert response.status_code == status
    assert (await batch.status(1))["counts"]["queued"] == 3
