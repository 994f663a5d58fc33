"""Quorate and Nomad behind one interface, which starts and stops a job over HTTP."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import httpx

from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import Child, free_ports
from tests.bench.paper.process_usage import find_helpers
from tests.support.nomad import Nomad, running_nomad

TASK_MIB = 32
START_S_MAX, POLL_S = 60.0, 0.1
COMMANDS = ("/bin/bash", "/bin/sleep")


class QuorateSystem:
    """A master, an agent and the services scheduler."""

    def __init__(self, cluster: EmbeddedCluster, http: httpx.AsyncClient) -> None:
        self._cluster, self._http = cluster, http

    async def is_ready(self) -> bool:
        return bool((await self._http.get("/v2/info")).json()["frameworkId"])

    async def submit(self, name: str, count: int, command: Sequence[str]) -> None:
        sizes = {"instances": count, "cpus": 0.1, "mem": TASK_MIB, "portDefinitions": []}
        await self._http.post("/v2/apps", json={"id": name, "args": command} | sizes)

    async def remove(self, name: str) -> None:
        await self._http.delete(f"/v2/apps/{name}", params={"force": "true"})

    def pids(self) -> list[int]:
        daemons = [child.pid for child in self._cluster.children]
        return daemons + find_helpers(self._cluster.directory)


class NomadSystem:
    """A server and a client that runs tasks with the given driver."""

    def __init__(self, nomad: Nomad, driver: str, http: httpx.AsyncClient) -> None:
        self._nomad, self._driver, self._http = nomad, driver, http

    async def is_ready(self) -> bool:
        return any(
            node["Status"] == "ready" and node["Drivers"].get(self._driver, {}).get("Healthy")
            for node in (await self._http.get("/v1/nodes")).json()
        )

    async def submit(self, name: str, count: int, command: Sequence[str]) -> None:
        task = {
            "Name": "task",
            "Driver": self._driver,
            "Config": {"command": command[0], "args": command[1:]},
            "Resources": {"CPU": 100, "MemoryMB": TASK_MIB},
            "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
        }
        group = {"Name": "group", "Count": count, "Tasks": [task], "EphemeralDisk": {"SizeMB": 10}}
        job = {"ID": name, "Type": "service", "TaskGroups": [group]}
        await self._http.post("/v1/jobs", json={"Job": job})

    async def remove(self, name: str) -> None:
        await self._http.delete(f"/v1/job/{name}")

    def pids(self) -> list[int]:
        return self._nomad.pids()


System = QuorateSystem | NomadSystem


@contextlib.asynccontextmanager
async def quorate_system(directory: Path) -> AsyncIterator[System]:
    cluster = EmbeddedCluster(1, 1, directory, resources="cpus:100;mem:64GiB;disk:16GiB")
    address = f"127.0.0.1:{free_ports(1)[0]}"
    arguments = [
        *("service", "serve", "--listen", address, "--no-http-auth"),
        *("--masters", *cluster.addresses, "--credentials", cluster.target.credentials),
    ]
    scheduler = Child("services", "quorate.cli", arguments, directory / "services.log")
    try:
        await cluster.start()
        cluster.schedulers["services"] = scheduler
        scheduler.start()
        async with _client(f"http://{address}") as http:
            yield await _when_ready(QuorateSystem(cluster, http))
    except TimeoutError:
        print(cluster.tails())
        raise
    finally:
        await cluster.stop()


@contextlib.asynccontextmanager
async def nomad_system(program: Path, driver: str, directory: Path) -> AsyncIterator[System]:
    with running_nomad(program, directory, COMMANDS) as nomad:
        try:
            async with _client(nomad.url) as http:
                yield await _when_ready(NomadSystem(nomad, driver, http))
        except TimeoutError:
            print(nomad.tails())
            raise


def _client(url: str) -> httpx.AsyncClient:
    async def check(response: httpx.Response) -> None:
        response.raise_for_status()

    hooks = {"response": [check]}
    return httpx.AsyncClient(base_url=url, timeout=START_S_MAX, trust_env=False, event_hooks=hooks)


async def _when_ready(system: System) -> System:
    async with asyncio.timeout(START_S_MAX):
        while True:
            with contextlib.suppress(httpx.HTTPError):
                if await system.is_ready():
                    return system
            await asyncio.sleep(POLL_S)
