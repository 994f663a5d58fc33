"""A pymesos scheduler and its executor, for the interpreter that has pymesos.

The scheduler prints one JSON line per callback, and reads commands such as `launch NAME` and
`finish NAME` from stdin. The executor finishes a task when a framework message names it.
"""

import json
import queue
import sys
from pathlib import Path

import pymesos
from pymesos import decode_data, encode_data


def report(event, **fields):
    print(json.dumps({"event": event, **fields}), flush=True)


def scalars(cpus, mem):
    amounts = {"cpus": cpus, "mem": mem}
    return [{"name": k, "type": "SCALAR", "scalar": {"value": v}} for k, v in amounts.items()]


class Executor(pymesos.Executor):
    def launchTask(self, driver, task):  # noqa: N802
        data = encode_data(decode_data(task["data"]).upper())
        driver.sendStatusUpdate({"task_id": task["task_id"], "state": "TASK_RUNNING", "data": data})

    def frameworkMessage(self, driver, data):  # noqa: N802
        task_id = {"value": decode_data(data).decode()}
        driver.sendFrameworkMessage(data)
        driver.sendStatusUpdate({"task_id": task_id, "state": "TASK_FINISHED"})


class Scheduler(pymesos.Scheduler):
    def __init__(self):
        self.wanted, self.agent_id = queue.Queue(), None
        self.executor = {
            "executor_id": {"value": "the executor"},
            "command": {
                "shell": False,
                "value": sys.executable,
                "arguments": ["python", "-c", Path(__file__).read_text()],
            },
            "resources": scalars(0.1, 128),
        }

    def registered(self, driver, framework_id, master_info):
        report("registered", id=framework_id["value"])

    def reregistered(self, driver, master_info):
        report("reregistered")
        driver.reconcileTasks([])

    def resourceOffers(self, driver, offers):  # noqa: N802
        for offer in offers:
            tasks = []
            while not self.wanted.empty():
                name = self.wanted.get()
                task = {"name": name, "task_id": {"value": name}, "agent_id": offer["agent_id"]}
                task.update(executor=self.executor, data=encode_data(name.encode()))
                tasks.append({**task, "resources": scalars(0.1, 32)})
            driver.launchTasks(offer["id"], tasks, {"refuse_seconds": 60})

    def statusUpdate(self, driver, status):  # noqa: N802
        self.agent_id = status["agent_id"]
        if status.get("reason") == "REASON_INVALID_OFFERS":
            self.wanted.put(status["task_id"]["value"])
            driver.reviveOffers()
        report(status["state"], task=status["task_id"]["value"], status=status)

    def frameworkMessage(self, driver, executor_id, agent_id, data):  # noqa: N802
        report("message", executor=executor_id["value"], text=decode_data(data).decode())

    def executorLost(self, driver, executor_id, agent_id, status):  # noqa: N802
        report("executor lost", executor=executor_id["value"], status=status)

    def error(self, driver, message):
        report("error", text=message)


def run_scheduler(address, framework_id=None):
    info = {"name": "pymesos", "user": "", "failover_timeout": 600}
    info.update({"id": {"value": framework_id}} if framework_id else {})
    scheduler = Scheduler()
    driver = pymesos.MesosSchedulerDriver(scheduler, info, address)
    driver.start()
    for line in sys.stdin:
        command, _, name = line.strip().partition(" ")
        if command == "launch":
            scheduler.wanted.put(name)
            driver.reviveOffers()
        else:
            executor_id = scheduler.executor["executor_id"]
            driver.sendFrameworkMessage(executor_id, scheduler.agent_id, encode_data(name.encode()))
    driver.stop()
    driver.join()


if __name__ == "__main__":
    if sys.argv[1:]:
        run_scheduler(*sys.argv[1:])
    else:
        pymesos.MesosExecutorDriver(Executor()).run()
