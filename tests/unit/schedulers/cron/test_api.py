"""Definitions that the API accepts and refuses, and the removal of jobs."""

from tests.unit.schedulers.cron.harness import NEVER, Cron
from tests.unit.schedulers.sdk.harness import scenario

GOOD = {"name": "a", "command": "true", "schedule": NEVER}
BAD_VALUES = {
    "name": ["", "a b", "..", "a/b", "a\n", "é", "x" * 129, 1],
    "command": ["", " ", "a\0", "x" * 70_000, [1], []],
    "schedule": [
        *("", "daily", "R/x/P1D", "R//", "R//P", "R//PT", "R//PT0S", "R//-P1D", "R//P0.5M"),
        *("R-1//P1D", "R//P1D/x", "R/0001-01-01T00:00Z/P1D", f"R//P{'9' * 40}D", "R//P1.2.3D"),
        *("61 * * * *", "0 0 30 2 *", "* * * * * *", "R * * * *", "@reboot", "*/0 * * * *"),
        *("- - - - -", "² * * * *", "0 0 * * 1#9", "0 0 1W,L * 1-", f"R//P{'9' * 40}Y"),
    ],
    "scheduleTimeZone": ["Mars/Base", "../etc/passwd", "Europe", "/UTC", "a\0"],
    "epsilon": ["60x", "0s", "PT0S", "P11Y"],
    "retryDelay": ["soon"],
    "lostAfter": [""],
    "retries": [-1, 1.5, 101, True],
    "cpus": [0, -1, 1e300, "many"],
    "mem": [0, 10**30],
    "maxCompletionTime": [-1, 1e18],
    "missedRuns": ["never"],
    "role": ["other"],
    "runAsUser": ["a\n"],
    "user": ["a\n"],
    "image": [" x"],
    "env": [{"A=": ""}, {"A": {"secret": ".."}}, {"A": 1}],
    "files": [[{"path": "../x"}]],
    "hostPaths": [["x"], ["a:b:c:d"]],
    "limits": [{"mem": 1}],
    "executor": ["custom"],
    "comand": ["true"],
    "arguments": [["\0"], "a"],
    "uris": [[""]],
    "fetch": [[{"uri": "x", "destPath": "../y"}], [{}]],
    "environmentVariables": [[{"name": "A=", "value": ""}], [{"name": "A"}], {"A": "b"}],
    "constraints": [
        ["a"],
        ["a=" + "b" * 300],
        [["a", "NEAR", "b"]],
        [["a", "LIKE", "("]],
        [["a"]],
        [["", "EQUALS", "b"]],
    ],
    "container": [
        {"image": " x"},
        {"parameters": [{"key": "a"}]},
        {"volumes": [{"containerPath": "a", "hostPath": "b"}]},
    ],
}
CHRONOS_JOB = {
    "name": "a",
    "schedule": "R1//PT2M",
    "scheduleTimeZone": "PST",
    "command": "true",
    "cpus": "0.5",
    "mem": "512",
    "async": False,
    "executor": "",
    "owner": None,
    "successCount": 7,
    "fetch": [{"uri": "file:///data.tgz", "extract": True, "cache": False}],
    "environmentVariables": [{"name": "A", "value": "b"}],
    "constraints": [["hostname", "UNLIKE", "x.*"]],
    "container": {"type": "docker", "image": "debian:12", "network": "BRIDGE", "parameters": []},
}


@scenario(agents=0)
async def test_bad_definition_names_the_field_and_changes_nothing(cluster):
    cron = await Cron.start(cluster)
    await cron.apply(GOOD)
    before = await cron.get("/jobs")
    for field, values in BAD_VALUES.items():
        for value in values:
            bad = GOOD | {field: value}
            single = await cron.http.post("/iso8601", json=bad)
            batch = await cron.http.post("/jobs", json=[GOOD | {"name": "other"}, bad])
            assert (single.status_code, batch.status_code) == (400, 400), (field, value)
            assert single.json()["message"].startswith(field), single.text
            assert batch.json()["message"].startswith(f"jobs[1].{field}"), batch.text
    for body in (1, [[]], {"jobs": 1}, [GOOD, GOOD], [GOOD] * 1001):
        assert (await cron.http.post("/jobs", json=body)).status_code == 400
    assert await cron.get("/jobs") == before


@scenario(agents=0)
async def test_cycles_and_missing_parents_are_refused_by_name(cluster):
    cron = await Cron.start(cluster)
    await cron.apply(GOOD, {"name": "b", "parents": ["a"]}, {"name": "c", "parents": ["b"]})
    before = await cron.get("/jobs")
    for parents, text in ((["c"], "a -> b -> c -> a"), (["a"], "a -> a"), (["x", "y"], "job x, y")):
        job = {"name": "a", "command": "true", "parents": parents}
        response = await cron.http.post("/dependency", json=job)
        assert response.status_code == 400 and response.json()["message"].endswith(text)
    assert await cron.get("/jobs") == before


@scenario(agents=1)
async def test_job_in_chronos_spelling_runs_and_can_be_posted_back(cluster):
    cron = await Cron.start(cluster)
    assert (await cron.http.post("/iso8601", json=CHRONOS_JOB)).status_code == 204
    await cron.reaches("a", "succeeded")
    [task] = [each.description for each in cluster.launches]
    assert task.resources.scalars == {"cpus": 500, "mem": 512 << 20}
    assert (task.container.image.name, task.container.network.is_own) == ("debian:12", True)
    [listed] = await cron.get("/jobs")
    assert listed["successCount"] == 1 and await cron.apply(listed) == {"a": "unchanged"}
    assert await cron.apply(listed | {"cpus": 1}) == {"a": "updated"}
    assert (await cron.get("/status/a"))["exhausted"]


@scenario(agents=0)
async def test_removal_of_a_parent_needs_a_choice(cluster):
    cron = await Cron.start(cluster)
    chain = [{"name": name, "parents": [parent]} for parent, name in ("ab", "bc", "cd", "de")]
    await cron.apply(GOOD, *chain)
    refused = await cron.http.delete("/job/b")
    assert refused.status_code == 409 and "(c)" in refused.text
    for path in ("b?children=reparent", "a?children=reparent", "d?children=delete"):
        assert (await cron.http.delete(f"/job/{path}")).status_code == 204
    assert [(each["name"], each["schedule"]) for each in await cron.get("/jobs")] == [("c", NEVER)]
    assert (await cron.http.delete("/job/a")).status_code == 404
    assert (await cron.http.delete("/jobs/")).status_code == 404
    await cron.http.delete("/jobs")
    assert await cron.get("/jobs") == []


@scenario(agents=1)
async def test_running_task_reports_progress(cluster):
    cron = await Cron.start(cluster)
    await cron.apply({"name": "a", "schedule": "R1//", "command": "sleep 9"})
    await cron.reaches("a", "running")
    path = f"/job/a/task/{cluster.tasks[0].task_id}/progress"
    for _ in range(2):
        await cron.http.post(path, json={"numAdditionalElementsProcessed": 4})
    assert (await cron.get("/job/stat/a"))["taskStatHistory"][0]["numElementsProcessed"] == 8


@scenario(agents=0)
async def test_volume_paths_may_end_with_a_slash(cluster):
    cron = await Cron.start(cluster)
    container = {"volumes": [{"containerPath": "/var/log/", "hostPath": "/logs/"}]}
    response = await cron.http.post("/iso8601", json=GOOD | {"container": container})
    assert response.status_code == 204, response.text


@scenario(agents=0)
async def test_short_names_and_durations_are_stored_in_the_form_of_chronos(cluster):
    cron = await Cron.start(cluster)
    short = {"command": ["a", "b"], "image": "i", "user": "u", "retryDelay": "1.5m"}
    await cron.apply(GOOD | short | {"maxCompletionTime": "2h"})
    chronos = GOOD | {"command": "a", "arguments": ["b"], "shell": False, "runAsUser": "u"}
    chronos |= {"container": {"image": "i"}, "retryDelay": "PT90S", "maxCompletionTime": 7200}
    assert await cron.apply(chronos) == {"a": "unchanged"}
    [listed] = await cron.get("/jobs")
    assert listed.keys().isdisjoint(("env", "files", "gpus", "secrets", "hostPaths", "limits"))
    variables = {"env": {"A": "1"}, "environmentVariables": [{"name": "A", "value": "2"}]}
    for conflict in ({"user": "other"}, {"image": "other"}, variables):
        response = await cron.http.post("/jobs", json=chronos | conflict)
        assert response.status_code == 400 and "different value" in response.text


@scenario(agents=0)
async def test_all_problems_of_all_jobs_are_reported_at_once(cluster):
    cron = await Cron.start(cluster)
    first = GOOD | {"schedule": "daily", "image": " x", "overlap": "never", "hostPaths": ["x"]}
    response = await cron.http.post("/jobs", json=[first, GOOD | {"name": "b", "cpu": 1}])
    assert {each["path"] for each in response.json()["details"]} == {
        *(f"/jobs(0)/{name}" for name in ("schedule", "image", "overlap", "hostPaths")),
        "/jobs(1)/cpu",
    }
