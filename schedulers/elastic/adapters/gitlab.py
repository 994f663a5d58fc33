"""Follow the pending jobs of GitLab projects, and start a runner for each."""

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, TypeVar
from urllib.parse import quote

import httpx
import msgspec

from schedulers.elastic.adapters.adapter import Node, Observation, Program
from schedulers.elastic.adapters.build_pool import (
    BuildPool,
    PoolSettings,
    count_builds,
    report_agent,
)

PAGES_MAX = 20  # of 100 items each; a pool has at most 1,000 runners
# `$0` is the program. It exits after one job.
_RUNNER = """command -v "$0" >/dev/null ||
  { echo "there is no $0; set home to the directory that holds gitlab-runner" >&2; exit 127; }
exec "$0" run-single --executor shell --max-builds 1 \
--builds-dir "$PWD/builds" --cache-dir "$PWD/cache" "$@"
"""

T = TypeVar("T")


class GitLabSettings(PoolSettings, frozen=True, kw_only=True):
    """`projects` holds ids or paths. With `untagged`, the first profile also runs untagged jobs."""

    projects: Annotated[tuple[int | str, ...], msgspec.Meta(min_length=1, max_length=20)]
    untagged: bool = False


class _Identified(msgspec.Struct):
    id: int


class _Runner(msgspec.Struct):
    id: int
    description: str | None = None
    status: str | None = None
    paused: bool = False


class _Created(msgspec.Struct):
    id: int
    token: str


class _Job(msgspec.Struct):
    status: str
    tag_list: tuple[str, ...] = ()
    runner: _Identified | None = None


class GitLabAdapter(BuildPool[GitLabSettings]):
    """Each node is a project runner with its own token, which is deleted after the job."""

    settings_type = GitLabSettings

    def node_program(self, node: Node) -> Program:
        program = f"{self.home}/gitlab-runner" if self.home else "gitlab-runner"
        command = ("/bin/sh", "-c", _RUNNER, program, "--name", node.name, *self.settings.arguments)
        variables = {"CI_SERVER_URL": self.url, "CI_SERVER_TOKEN": node.registration["token"]}
        return Program(command, self.node_overhead(), variables)

    async def observe(self, nodes: Sequence[Node]) -> Observation:
        jobs = await self._jobs()
        busy = {job.runner.id for job in jobs if job.runner and job.status == "running"}
        runners = await self._runners() if nodes else []
        joined = {each.id for each in runners if each.status == "online" or each.paused} | busy
        reports = {
            node.name: report_agent(node, is_busy=_id_of(node) in busy)
            for node in nodes
            if _id_of(node) in joined
        }
        waiting = (
            job.tag_list
            for job in jobs
            if job.status == "pending" and (job.tag_list or self.settings.untagged)
        )
        return Observation(reports, count_builds(map(self.profile_for, waiting)))

    async def register(self, node: Node) -> Mapping[str, str]:
        await self.unregister(node)  # The token of an earlier attempt cannot be read again.
        first, *others = self._projects
        project = msgspec.json.decode((await self._call("GET", first)).content, type=_Identified)
        is_first = not self.settings.labels or node.profile == self.profile_for(())
        runner = {
            "runner_type": "project_type",
            "project_id": project.id,
            "description": node.name,
            "tag_list": ",".join(self.labels_of(node.profile)),
            "run_untagged": self.settings.untagged and is_first,
            "locked": False,
        }
        response = await self._call("POST", "/user/runners", json=runner)
        created = msgspec.json.decode(response.content, type=_Created)
        for path in others:
            await self._call("POST", f"{path}/runners", json={"runner_id": created.id})
        return {"id": str(created.id), "token": created.token}

    async def drain(self, node: Node) -> bool:
        path = f"/runners/{_id_of(node)}"
        await self._call("PUT", path, json={"paused": True})
        return not await self._list(f"{path}/jobs", _Identified, status="running")

    async def unregister(self, node: Node) -> None:
        for runner in await self._runners():
            if runner.description == node.name:
                # GitLab refuses to delete a runner that several projects use.
                for path in self._projects[1:]:
                    await self._call("DELETE", f"{path}/runners/{runner.id}", allowed=(404,))
                await self._call("DELETE", f"/runners/{runner.id}", allowed=(404,))

    @property
    def _projects(self) -> list[str]:
        return [f"/projects/{quote(str(each), safe='')}" for each in self.settings.projects]

    async def _jobs(self) -> list[_Job]:
        scopes = {"scope[]": ["pending", "running"]}
        return [
            job
            for path in self._projects
            for job in await self._list(f"{path}/jobs", _Job, **scopes)
        ]

    async def _runners(self) -> list[_Runner]:
        return await self._list(f"{self._projects[0]}/runners", _Runner, type="project_type")

    async def _list(self, path: str, kind: type[T], **query: Any) -> list[T]:
        items: list[T] = []
        for page in range(1, PAGES_MAX + 1):
            response = await self._call("GET", path, params=query | {"per_page": 100, "page": page})
            items += (msgspec.convert(each, kind) for each in response.json())
            if not response.headers.get("x-next-page"):
                break
        return items

    async def _call(self, method: str, path: str, **options: Any) -> httpx.Response:
        headers = {"PRIVATE-TOKEN": self.settings.token}
        return await self.call(method, f"/api/v4{path}", headers=headers, **options)


def _id_of(node: Node) -> int:
    return int(node.registration["id"])
