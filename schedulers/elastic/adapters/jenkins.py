"""Follow the queue of a Jenkins controller, and start an inbound agent for each waiting build."""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

import httpx
import msgspec

from schedulers.elastic.adapters.adapter import AdapterError, Node, Observation, Program
from schedulers.elastic.adapters.build_pool import (
    BuildPool,
    PoolSettings,
    count_builds,
    report_agent,
)

COMPUTER_FIELDS = "computer[displayName,idle,offline,temporarilyOffline,assignedLabels[name]]"
# Jenkins exports a queue item's label only in its explanation, between typographic quotes. If the
# label has exactly one node, the explanation names that node instead.
_OPEN, _CLOSE = "\u2018", "\u2019"
_QUOTED = f"{_OPEN}([^{_OPEN}{_CLOSE}]*){_CLOSE}"
_AWAITED = re.compile(f"(?:label|executor on) {_QUOTED}|{_QUOTED} is offline")
_SECRET = re.compile(r"<argument>([0-9a-f]{64})</argument>")
# `$0` is the directory that holds agent.jar, or empty to download the controller's own.
_AGENT = """java=${JAVA_HOME:+$JAVA_HOME/bin/}java jar=${0:-.}/agent.jar
fail() { echo "$*" >&2; exit 127; }
command -v "$java" >/dev/null || fail "there is no $java; set JAVA_HOME in the environment"
[ -n "$0" ] || curl -fsS -o "$jar" "$JENKINS_URL/jnlpJars/agent.jar" ||
  fail "curl cannot download agent.jar from $JENKINS_URL; or set home to a directory with that file"
[ -f "$jar" ] || fail "there is no $jar; correct home, or leave it out to download the file"
(umask 077; printf %s "$JENKINS_SECRET" >.secret); unset JENKINS_SECRET
exec "$java" -jar "$jar" -url "$JENKINS_URL/" -secret @.secret -workDir "$PWD" "$@"
"""


class JenkinsSettings(PoolSettings, frozen=True, kw_only=True):
    """`token` is an API token of `user`."""

    user: str
    web_socket: bool = True


class _Label(msgspec.Struct):
    name: str


class _Computer(msgspec.Struct, rename="camel"):
    display_name: str
    idle: bool
    offline: bool
    temporarily_offline: bool
    assigned_labels: tuple[_Label, ...] = ()


class _Computers(msgspec.Struct):
    computer: list[_Computer]


class _Item(msgspec.Struct):
    buildable: bool
    why: str | None = None


class _Queue(msgspec.Struct):
    items: list[_Item]


class JenkinsAdapter(BuildPool[JenkinsSettings]):
    """An agent is marked offline when it starts a build, and is removed when it is idle again."""

    settings_type = JenkinsSettings

    def node_program(self, node: Node) -> Program:
        transport = ("-webSocket",) if self.settings.web_socket else ()
        arguments = ("-name", node.name, *transport, *self.settings.arguments)
        variables = {"JENKINS_URL": self.url, "JENKINS_SECRET": node.registration["secret"]}
        return Program(
            ("/bin/sh", "-c", _AGENT, self.home, *arguments), self.node_overhead(), variables
        )

    async def observe(self, nodes: Sequence[Node]) -> Observation:
        computers, reports = await self._computers(), {}
        for node in nodes:
            found = computers.get(node.name)
            if found is None or (found.offline and not found.temporarily_offline):
                continue
            if not found.idle and not found.temporarily_offline:
                await self._take_offline(node)
            is_spent = found.idle and found.temporarily_offline
            reports[node.name] = report_agent(node, is_busy=not found.idle, is_spent=is_spent)
        response = await self._call(
            "GET", "/queue/api/json", params={"tree": "items[buildable,why]"}
        )
        items = msgspec.json.decode(response.content, type=_Queue).items
        awaited = (self._awaited(each.why or "", computers) for each in items if each.buildable)
        return Observation(reports, count_builds(awaited))

    async def register(self, node: Node) -> Mapping[str, str]:
        path = f"/computer/{node.name}/jenkins-agent.jnlp"
        response = await self._call("GET", path, allowed=(404,))
        if response.status_code == 404:
            form = {"name": node.name, "type": "hudson.slaves.DumbSlave"}
            form["json"] = json.dumps(form | self._describe(node))
            await self._call("POST", "/computer/doCreateItem", data=form, allowed=(302,))
            response = await self._call("GET", path)
        if (secret := _SECRET.search(response.text)) is None:
            raise AdapterError(f"{self.url}{path} holds no agent secret")
        return {"secret": secret[1]}

    async def drain(self, node: Node) -> bool:
        found = (await self._computers()).get(node.name)
        if found is not None and not found.temporarily_offline:
            await self._take_offline(node)
            return False  # A build may have started since the listing.
        return found is None or found.idle

    async def unregister(self, node: Node) -> None:
        await self._call("POST", f"/computer/{node.name}/doDelete", allowed=(302, 404))

    def _describe(self, node: Node) -> dict[str, Any]:
        def of_class(name: str) -> dict[str, str]:
            return {"stapler-class": name, "$class": name}

        return {
            "nodeDescription": f"A single-use agent of the Quorate cluster {self.cluster}",
            "numExecutors": 1,
            "remoteFS": "work",
            "labelString": " ".join(self.labels_of(node.profile)),
            "mode": "EXCLUSIVE",
            "launcher": of_class("hudson.slaves.JNLPLauncher"),
            "retentionStrategy": of_class("hudson.slaves.RetentionStrategy$Always"),
            "nodeProperties": {"stapler-class-bag": "true"},
        }

    def _awaited(self, why: str, computers: Mapping[str, _Computer]) -> str | None:
        """Return the profile that a queue item waits for, or None if it is not of this pool."""
        for match in _AWAITED.finditer(why):
            name = match[1] or match[2] or ""
            alternatives = [re.split(r"\s*&&\s*", each.strip()) for each in name.split("||")]
            if name in computers:
                alternatives = self._labels_of_computer(computers[name])
            for labels in alternatives:
                if (profile := self.profile_for(labels)) is not None:
                    return profile
        return None

    def _labels_of_computer(self, computer: _Computer) -> list[list[str]]:
        name = computer.display_name
        is_own = name.rpartition("-")[0] == self.cluster
        return [[each.name for each in computer.assigned_labels if each.name != name]] * is_own

    async def _computers(self) -> dict[str, _Computer]:
        response = await self._call("GET", "/computer/api/json", params={"tree": COMPUTER_FIELDS})
        listed = msgspec.json.decode(response.content, type=_Computers).computer
        return {each.display_name: each for each in listed}

    async def _take_offline(self, node: Node) -> None:
        # Unlike toggleOffline, this call can be repeated.
        path, form = f"/computer/{node.name}/changeOfflineCause", {"offlineMessage": "single use"}
        await self._call("POST", path, data=form, allowed=(302,))

    async def _call(self, method: str, path: str, **options: Any) -> httpx.Response:
        login = (self.settings.user, self.settings.token)
        return await self.call(
            method, path, auth=login, headers={"Accept-Language": "en"}, **options
        )
