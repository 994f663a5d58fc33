"""Fills a real cluster, and reads it with each command and gateway route that returns JSON."""

import json
import subprocess
import sys

import httpx

from .deployment import CREDENTIALS, TIMEOUT_S
from .schedulers.client import SCHEDULERS
from .surface.json_keys import describe_keys

GATEWAYS = {"master": "127.0.14.1:8000", "agent": "127.0.14.1:8001"}
AURORA_KEY = "c/default/prod/web"
APP = {"id": "/web", "cmd": "sleep 600", "cpus": 0.1, "mem": 32, "portDefinitions": [{"name": "a"}]}
VOLUME = {"volumes": [{"containerPath": "data", "persistent": {"size": 16}}]}
FILES = {
    "app.json": json.dumps(APP),
    "changed.json": json.dumps(APP | {"mem": 64}),
    "set.json": json.dumps(APP | {"id": "/store", "container": VOLUME}),
    "job.json": json.dumps({"name": "report", "command": "true", "schedule": "0 2 1 1 *"}),
    "pool.json": json.dumps({"name": "pool", "kind": "dask", "home": "/nonexistent"}),
    "agent.toml": "usage_interval_s = 1.0\n",
    "master.toml": "insecure = true\n",
    "imported": "imported secret-of-an-imported-user operator\n",
    "web.aurora": "jobs = [Service(cluster='c', role='default', environment='prod', name='web',"
    " update_config=UpdateConfig(watch_secs=1), task=Task(resources=Resources(cpu=0.1, ram=32*MB,"
    " disk=16*MB), processes=[Process(name='main', cmdline='sleep 600')]))]",
    "usage.csv": "time,name,resource,value\n"
    + "".join(f"{hour * 3600},web,cpus,{1 + hour % 5}\n" for hour in range(30 * 24)),
}
SETUP = (
    "quota set web --guarantee cpus:1 --limit cpus:4",
    "policy set web --least cpus:0.1 --sharers 2 --reclaim",
    "reserve node1 web cpus:0.5;disk:64MiB --name held",
    "volume create node1 held 16MiB --name kept",
    "booking set night web --resources cpus:1 --from 2100-01-01T00:00 --for 2h",
    "maintenance schedule repair node1 --start +300d --for 1h --force",
    "state put space greeting hello",
    "state acquire space leader --ttl 86400 --holder first",
    "run --cpus 0.1 --mem 32MiB --name sleeper --detach -- sleep 600",
    "service apply app.json --detach",
    "stateful apply set.json --detach",
    "cron apply job.json",
    "cron run report",
    "batch submit --cpus 0.1 --mem 32MiB --array 1-2 -- true",
    "batch submit --cpus 0.1 --mem 32MiB -- sleep 600",
    "role weight web 2",
    f"aurora update start {AURORA_KEY} web.aurora",
    "elastic create pool.json --wait 0",
)
# Each of these commands changes the cluster, and therefore runs only once.
CHANGES = (
    *("user add team --group web", "user rotate team", "user groups team", "user import imported"),
    *("acl grant team developer --role web", "acl grant imported developer", "token create"),
    *("acl revoke imported", "user remove imported --yes", "acl enforce", "log upgrade --yes"),
    "login --context own --credentials credentials",
)
QUERIES = (
    *(f"{noun} list" for noun in ("service", "stateful", "cron", "batch", "aurora job", "elastic")),
    *("service plan changed.json", "service status web", "service endpoints"),
    *("stateful status store", "cron status report", "cron history report", "batch status 1"),
    *("batch list --all", "batch users", "elastic status pool", f"aurora job status {AURORA_KEY}"),
    *(f"aurora update {verb} {AURORA_KEY}" for verb in ("info", "list")),
    f"aurora job inspect {AURORA_KEY} web.aurora",
    *(f"{noun} list" for noun in ("task", "framework", "agent", "master", "maintenance", "event")),
    *(f"{noun} list" for noun in ("role", "quota", "policy", "reservation", "booking", "volume")),
    *(f"{noun} list" for noun in ("context", "user", "acl", "token")),
    *("task status sleeper-0", "task files sleeper-0", "task top", "explain sleeper-0"),
    *("framework status services", "agent status node1", "master status", "role status web"),
    *("quota status web", "policy status web", "reservation status held", "volume status kept"),
    *("booking status night", "maintenance status repair", "audit", "log status"),
    *("acl check run --principal team --role web", "config check master.toml"),
    *("doctor --only cluster", "capacity size --input usage.csv"),
    "capacity forecast --input usage.csv --capacity cpus=64",
    "capacity cost --input usage.csv --capacity cpus=64 --bill 100",
    *("capacity fit --cpus 1 --mem 1GiB", "capacity simulate"),
    *("state get space greeting", "state list space", "state leases space"),
    *("journal list space", "journal read space events"),
)
TASK = "framework={framework}&task=sleeper-0"
CONSOLE = (
    *("session", "overview", "topology", "agents", "drains", "agent?agent={agent}", "roles"),
    *("role?role=web", "explain?role=default", "frameworks", "framework?framework={framework}"),
    *("tasks", f"task?{TASK}", f"task/usage?{TASK}", f"task/files?{TASK}", "schedulers"),
    *(f"task/read?{TASK}&file=stdout", "workloads?scheduler={aurora}", "jobs?scheduler={cron}"),
    *("services?scheduler={services}", "deployments?scheduler={services}", "masters", "events"),
    *("service?scheduler={services}&name=/web", "job?scheduler={cron}&name=report"),
    *("reservations", "volumes", "bookings", "windows", "capacity/fit?cpus=1&mem=1GiB"),
)
MESOS = ("version", "flags", "state", "metrics/snapshot")
PATHS = {
    "master": (
        *(f"api/{each}" for each in CONSOLE),
        *(*MESOS, "state-summary", "slaves", "frameworks", "tasks", "roles", "quota", "weights"),
        *("maintenance/schedule", "maintenance/status"),
    ),
    "agent": (*MESOS, "containers", "monitor/statistics"),
}
SUBJECTS = (*QUERIES, *(f"{daemon} /{path}" for daemon in PATHS for path in PATHS[daemon]))

# Runs each command of its input in a child process. The children share the time of the imports.
RUN_COMMANDS = """
import importlib, json, os, pkgutil, sys, tempfile, traceback
import quorate.cli.commands as commands
from quorate.cli.main import main

for module in pkgutil.walk_packages(commands.__path__, "quorate.cli.commands."):
    if not module.name.endswith("__main__"):
        importlib.import_module(module.name)
for line in iter(sys.stdin.readline, ""):
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        if not os.fork():
            for number, file in enumerate((open(os.devnull), output, errors)):
                os.dup2(file.fileno(), number)
            sys.argv, status = ["quorate", *line.split()], 1
            try:
                main()
            except SystemExit as error:
                status = error.code or 0
            except BaseException:
                traceback.print_exc()
            sys.stdout.flush(), sys.stderr.flush(), os._exit(status)
        status = os.wait()[1]
        output.seek(0), errors.seek(0)
        print(json.dumps([status, output.read(), errors.read()]), flush=True)
"""


class JsonSession:
    """Starts a master, an agent and all schedulers. `keys` holds the keys seen, by subject."""

    def __init__(self, deployment):
        self.keys, self.errors = {}, {}
        self._deployment = deployment
        for name, text in FILES.items():
            (deployment.directory / name).touch(0o600)
            (deployment.directory / name).write_text(text)
        self._commands = deployment.enter_context(
            subprocess.Popen(
                [sys.executable, "-P", "-c", RUN_COMMANDS],
                cwd=deployment.directory,
                env=deployment.environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
            )
        )
        client = httpx.Client(auth=tuple(CREDENTIALS.split()), trust_env=False, timeout=TIMEOUT_S)
        self._http = deployment.enter_context(client)
        self._start()
        for command in SETUP:
            self._succeed(command)
        epoch = self._succeed("journal claim space events")
        self._succeed(f"journal append space events first --epoch {int(epoch)}")
        for command in CHANGES:
            self.keys[command] = describe_keys(_parse(self._succeed(f"{command} -o json")))
        self._ids = self._find_ids()

    def read(self, subject):
        """Add the keys of one more answer. An error has none, and is kept in `errors`."""
        daemon, _, path = subject.partition(" /")
        try:
            if path:
                response = self._http.get(f"http://{GATEWAYS[daemon]}/{path.format_map(self._ids)}")
                self.errors[subject] = response.text
                value = response.raise_for_status().json()
            else:
                _, output, self.errors[subject] = self._run(f"{subject} -o json")
                value = _parse(output)
        except (httpx.HTTPError, json.JSONDecodeError):
            value = None
        self.keys.setdefault(subject, set()).update(describe_keys(value))

    def _start(self):
        deployment = self._deployment
        deployment.start_member("master", "--http", GATEWAYS["master"])
        deployment.start_agent("--http", GATEWAYS["agent"], "--config", "agent.toml")
        nouns = ["service" if kind == "services" else kind for kind in SCHEDULERS]
        for noun in nouns:
            serve = (noun, "serve", "--listen", "127.0.0.1:0", "--lease", "30s")
            deployment.start(noun, "-m", "quorate.cli", *serve)
        for command in ("agent status node1", *(f"{noun} list" for noun in nouns)):
            command = command.replace("aurora", "aurora job")
            deployment.wait_until(lambda command=command: self._run(command)[0] == 0)

    def _find_ids(self):
        frameworks = json.loads(self._succeed("framework list -o json"))
        ids = {each["name"]: each["framework_id"] for each in frameworks}
        [agent] = json.loads(self._succeed("agent list -o json"))
        return ids | {"agent": agent["agent_id"], "framework": ids["sleeper"]}

    def _run(self, command):
        print(command, file=self._commands.stdin, flush=True)
        return json.loads(self._commands.stdout.readline())

    def _succeed(self, command):
        status, output, errors = self._run(command)
        assert status == 0, f"{command}: {output}{errors}"
        return output


def _parse(text):
    """Return one document, or the documents of all lines."""
    try:
        return json.loads(text)
    except json.JSONDecodeError:
        return [json.loads(line) for line in text.splitlines()]
