"""A mesoshttp scheduler that runs one command and prints the states of its task."""

import os
import sys

from mesoshttp.client import MesosClient

client = MesosClient([f"http://{sys.argv[1]}"], frameworkUser="")
launched = []


def offered(offers):
    for offer in offers:
        if launched:
            offer.decline()
            continue
        amounts = {"cpus": 0.1, "mem": 32}
        task = {
            "name": "hello",
            "task_id": {"value": "hello"},
            "agent_id": offer.get_offer()["agent_id"],
            "command": {"value": "echo hello"},
            "resources": [
                {"name": k, "type": "SCALAR", "scalar": {"value": v}} for k, v in amounts.items()
            ],
        }
        launched.append(task)
        offer.accept([task])


def updated(update):
    state = update["status"]["state"]
    print(state, flush=True)
    if state not in ("TASK_STARTING", "TASK_RUNNING"):
        client.get_driver().tearDown()
        os._exit(0)


client.on(MesosClient.OFFERS, offered)
client.on(MesosClient.UPDATE, updated)
client.register()
