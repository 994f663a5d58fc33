"""Mocks of the Jenkins and GitLab calls that build agents need, written from their public APIs.

Neither server has a package in the registries that the tests use. `handle` answers one request.
"""

import base64
import hashlib
import itertools
import json
import re
from dataclasses import dataclass
from urllib.parse import parse_qs

import httpx

TOKEN = "api-token"


@dataclass
class Agent:
    name: str
    labels: list
    secret: str
    id: int = 0
    is_connected: bool = False
    is_paused: bool = False
    build: "Build | None" = None
    projects: tuple = ()
    takes_untagged: bool = False


@dataclass
class Build:
    labels: tuple
    project: int = 1
    agent: str = ""
    is_done: bool = False


class Server:
    """A queue of builds, which `dispatch` gives to the connected agents."""

    def __init__(self):
        self.agents, self.builds = {}, []
        self.ids = itertools.count(1)

    def submit(self, *labels, project=1):
        self.builds.append(Build(labels, project))
        return self.builds[-1]

    def connect(self, name, secret):
        assert self.agents[name].secret == secret
        self.agents[name].is_connected = True

    def finish(self, build):
        build.is_done = True
        self.agents[build.agent].build = None

    def waiting(self):
        return [each for each in self.builds if not each.agent]

    def dispatch(self):
        for build, agent in itertools.product(self.waiting(), self.agents.values()):
            is_free = agent.is_connected and not agent.is_paused and not agent.build
            if is_free and not build.agent and self.can_run(agent, build):
                build.agent, agent.build = agent.name, build

    def can_run(self, agent, build):
        return set(build.labels) <= set(agent.labels) and (build.labels or agent.takes_untagged)


class Jenkins(Server):
    def handle(self, request):
        login = base64.b64encode(f"admin:{TOKEN}".encode()).decode()
        if request.headers.get("authorization") != f"Basic {login}":
            return httpx.Response(401)
        self.dispatch()
        match request.method, *request.url.path.strip("/").split("/"):
            case "GET", "queue", "api", "json":
                items = [{"buildable": True, "why": self._why(each)} for each in self.waiting()]
                return httpx.Response(200, json={"items": [*items, {"buildable": False}]})
            case "GET", "computer", "api", "json":
                return httpx.Response(200, json={"computer": [*map(self._view, self.agents)]})
            case "POST", "computer", "doCreateItem":
                form = parse_qs(request.content.decode())
                (name,), node = form["name"], json.loads(form["json"][0])
                assert (node["numExecutors"], node["mode"]) == (1, "EXCLUSIVE")
                assert name not in self.agents
                secret = hashlib.sha256(name.encode()).hexdigest()
                self.agents[name] = Agent(name, node["labelString"].split(), secret)
            case "GET", "computer", name, "jenkins-agent.jnlp" if name in self.agents:
                secret = self.agents[name].secret
                return httpx.Response(200, text=f"<jnlp><argument>{secret}</argument></jnlp>")
            case "POST", "computer", name, "changeOfflineCause" if name in self.agents:
                self.agents[name].is_paused = True
            case "POST", "computer", name, "doDelete" if name in self.agents:
                del self.agents[name]
            case _:
                return httpx.Response(404)
        return httpx.Response(302, headers={"location": "/computer/"})

    def _view(self, name):
        agent = self.agents[name]
        return {
            "displayName": name,
            "idle": agent.build is None,
            "offline": agent.is_paused or not agent.is_connected,
            "temporarilyOffline": agent.is_paused,
            "assignedLabels": [{"name": each} for each in (name, *agent.labels)],
        }

    def _why(self, build):
        matching = [each for each in self.agents.values() if self.can_run(each, build)]
        name = matching[0].name if len(matching) == 1 else "&&".join(build.labels)
        quoted = f"\u2018{name}\u2019"
        if not matching:
            return f"There are no nodes with the label {quoted}"
        if any(each.is_connected and not each.is_paused for each in matching):
            return f"Waiting for next available executor on {quoted}"
        return (
            f"All nodes of label {quoted} are offline" if matching[1:] else f"{quoted} is offline"
        )


class GitLab(Server):
    """It has the projects 1 (`team/app`) and 2, and returns two items on each page."""

    def can_run(self, agent, build):
        return build.project in agent.projects and super().can_run(agent, build)

    def handle(self, request):
        if request.headers.get("private-token") != TOKEN:
            return httpx.Response(401)
        self.dispatch()
        path = re.sub(r"^/api/v4/|\?.*", "", request.url.raw_path.decode()).replace(
            "team%2Fapp", "1"
        )
        words = [int(each) if each.isdecimal() else each for each in path.split("/")]
        body = json.loads(request.content or "{}")
        by_id = {each.id: each for each in self.agents.values()}
        match request.method, *words:
            case "GET", "projects", 1 | 2 as project:
                return httpx.Response(200, json={"id": project})
            case "GET", "projects", 1 | 2 as project, "jobs":
                active = [b for b in self.builds if b.project == project and not b.is_done]
                return self._page(request, [self._job(each) for each in active])
            case "GET", "projects", 1 | 2 as project, "runners":
                own = [each for each in self.agents.values() if project in each.projects]
                return self._page(request, [self._runner(each) for each in own])
            case "POST", "user", "runners":
                name, number, tags = (
                    body["description"],
                    next(self.ids),
                    body["tag_list"].split(","),
                )
                agent = self.agents[name] = Agent(name, tags, f"glrt-{number}", number)
                agent.projects, agent.takes_untagged = (body["project_id"],), body["run_untagged"]
                return httpx.Response(201, json={"id": number, "token": agent.secret})
            case "POST", "projects", project, "runners":
                by_id[body["runner_id"]].projects += (project,)
            case "DELETE", "projects", project, "runners", number if number in by_id:
                by_id[number].projects = tuple(set(by_id[number].projects) - {project})
            case "PUT", "runners", number if number in by_id:
                by_id[number].is_paused = body["paused"]
            case "GET", "runners", number, "jobs" if number in by_id:
                return self._page(request, [{"id": 1}] if by_id[number].build else [])
            case "DELETE", "runners", number if number in by_id:
                if len(by_id[number].projects) > 1:
                    return httpx.Response(403)
                del self.agents[by_id[number].name]
            case _:
                return httpx.Response(404)
        return httpx.Response(200, json={})

    def _job(self, build):
        agent = self.agents.get(build.agent)
        status = "running" if build.agent else "pending"
        return {"status": status, "tag_list": build.labels, "runner": agent and {"id": agent.id}}

    def _runner(self, agent):
        status = "online" if agent.is_connected else "never_contacted"
        return {
            "id": agent.id,
            "description": agent.name,
            "status": status,
            "paused": agent.is_paused,
        }

    def _page(self, request, items):
        page = int(request.url.params["page"])
        headers = {"x-next-page": str(page + 1) if len(items) > 2 * page else ""}
        return httpx.Response(200, json=items[2 * page - 2 : 2 * page], headers=headers)
