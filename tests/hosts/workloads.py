"""A service, and a batch job and a cron job for each server, that run until the test ends them."""

import json
import shlex

from tests.hosts.deployment import query
from tests.hosts.host import wait_until

# The job exits with 0 on SIGTERM, so only its output shows whether it has done its work.
JOB = "trap 'exit 0' TERM; echo up; until [ -e /shared/finish ]; do sleep 1; done; echo complete"
SERVICE = {
    "id": "/web",
    "cmd": "exec python3 -m http.server $PORT_HTTP",
    "cpus": 0.1,
    "mem": 64,
    "constraints": [["hostname", "UNIQUE"]],
    # On a busy machine, an agent's restart can exceed the masters' timeout of 10 s. By default, its
    # instances would then be replaced at once.
    "unreachableStrategy": {"inactiveAfterSeconds": 300, "expungeAfterSeconds": 600},
    "portDefinitions": [{"name": "http"}],
    "readinessChecks": [{"portName": "http", "path": "/", "intervalSeconds": 2}],
}
TASKS_PER_SERVER = 3


def start_workloads(bed):
    """Start the workloads without retries, and return the host and pid of each task by its id."""
    bed.client.write("/root/web.json", json.dumps(SERVICE | {"instances": len(bed.servers)}))
    bed.client.run("quorate service apply web.json")
    for host in bed.servers:
        job = {
            "name": host.name,
            "schedule": "R1/2100-01-01T00:00:00Z/",
            "command": JOB,
            "retries": 0,
            "constraints": [["hostname", "EQUALS", host.name]],
        }
        bed.client.write("/root/job.json", json.dumps(job))
        options = f"--retries 0 --cpus 0.1 --constraint hostname={host.name}"
        bed.client.run(f"quorate cron apply job.json; quorate cron run {host.name}")
        bed.client.run(f"quorate batch submit {options} {shlex.quote(JOB)}")
    return wait_for_workloads(bed)


def wait_for_workloads(bed):
    """Wait until all tasks run and are ready, and return the host and pid of each by its id."""

    def find_pids():
        tasks = query(bed, "task list")
        is_running = len(tasks) == TASKS_PER_SERVER * len(bed.servers) and all(
            task["state"] == "RUNNING" for task in tasks
        )
        if is_running and query(bed, "service list")[0]["available"] == len(bed.servers):
            return {task["task_id"]: (task["agent_hostname"], task["pid"]) for task in tasks}
        return None

    return wait_until(find_pids, "all workloads to run", 300)


def finish_jobs(bed):
    """Let the jobs end, and assert that each one has done its work and has never failed."""
    (bed.shared / "finish").touch()
    for number, host in enumerate(bed.servers, start=1):
        bed.client.run(f"quorate batch wait {number} --timeout 120s")
        [element] = query(bed, f"batch status {number}")["elements"]
        assert (element["state"], element["failures"]) == ("succeeded", 0)

        def find_ended_runs(host=host):
            runs = query(bed, f"cron history {host.name}")
            return runs if all(run["ended"] for run in runs) else None

        [run] = wait_until(find_ended_runs, f"the cron job {host.name} to end")
        assert run["state"] == "succeeded"
        for task_id in (element["attempts"][-1]["taskId"], run["taskId"]):
            assert bed.client.run(f"quorate task logs {task_id}") == "up\ncomplete\n"
