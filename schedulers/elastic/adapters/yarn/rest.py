"""A client for those REST calls of the ResourceManager and NodeManagers that scaling needs."""

from typing import Any, TypeVar

import httpx
import msgspec

from schedulers.elastic.adapters.adapter import AdapterError

T = TypeVar("T")
ACCEPT_JSON = {"Accept": "application/json"}
ERROR_CHARACTERS_MAX = 300
# A negative overcommit timeout means none, but YARN then keeps the node's earlier deadline. After
# one eviction, every later reduction would evict too. The longest timeout, 24 days, replaces it.
LONGEST_TIMEOUT_MS = 2**31 - 1


class Document(msgspec.Struct, frozen=True, rename="camel"):
    """Base class of the objects in YARN's responses. Their other fields are ignored."""


class Amounts(Document, frozen=True):
    memory: int = 0  # In MiB.
    v_cores: int = 0


class NodeManager(Document, frozen=True):
    id: str
    total_resource: Amounts = Amounts()
    used_resource: Amounts = Amounts()
    num_containers: int = 0


class NodeInfo(Document, frozen=True):
    node_info: NodeManager


class Request(Document, frozen=True):
    resource_name: str  # A host, a rack, or `*` for the total of all locations.
    capability: Amounts
    num_containers: int


class Application(Document, frozen=True):
    id: str
    application_tags: str = ""  # Separated by commas.
    am_container_logs: str = ""  # A URL that changes with the ApplicationMaster's container.
    resource_requests: list[Request] | Request = []


class Attempt(Document, frozen=True):
    id: int
    app_attempt_id: str
    container_id: str = ""  # The ApplicationMaster's container, once it has one.


class Container(Document, frozen=True):
    container_id: str
    assigned_node_id: str
    memory: int = msgspec.field(name="allocatedMB")
    v_cores: int = msgspec.field(name="allocatedVCores")
    started_time: int = 0


def as_list(value: list[T] | T) -> list[T]:
    """Return a repeated field as a list. Hadoop omits the list around some single elements."""
    return value if isinstance(value, list) else [value]


class YarnApi:
    """The calls to one ResourceManager. Raises: AdapterError, httpx.HTTPError, MsgspecError."""

    def __init__(self, http: httpx.AsyncClient, url: str) -> None:
        self._http, self._url = http, f"{url}/ws/v1/cluster"

    async def nodes(self) -> list[NodeManager]:
        """Return the registered NodeManagers that can run containers."""
        return await self._list(f"{self._url}/nodes?states=RUNNING", NodeManager, "nodes", "node")

    async def applications(self) -> list[Application]:
        """Return the applications that run or wait for their ApplicationMaster's container."""
        url = f"{self._url}/apps?states=ACCEPTED,RUNNING"
        return await self._list(url, Application, "apps", "app")

    async def last_attempt(self, application: str) -> Attempt | None:
        url = f"{self._url}/apps/{application}/appattempts"
        attempts = await self._list(url, Attempt, "appAttempts", "appAttempt")
        return max(attempts, key=lambda each: each.id, default=None)

    async def containers(self, application: str, attempt: Attempt) -> list[Container]:
        """Return the live containers of an attempt."""
        url = f"{self._url}/apps/{application}/appattempts/{attempt.app_attempt_id}/containers"
        return await self._list(url, Container, "containers", "container")

    async def node_id(self, node_url: str) -> str:
        """Return the id under which a NodeManager registers."""
        content = await self._call("GET", f"{node_url}/ws/v1/node/info")
        return msgspec.json.decode(content, type=NodeInfo).node_info.id

    async def node_applications(self, node_url: str) -> set[str]:
        """Return the ids of the applications that have had a container on a NodeManager."""
        found = await self._list(f"{node_url}/ws/v1/node/apps", Application, "apps", "app")
        return {each.id for each in found}

    async def set_capacity(self, node_id: str, capacity: Amounts, *, evicts: bool) -> None:
        """Set a node's capacity. With `evicts`, YARN preempts the containers that exceed it."""
        timeout_ms = 0 if evicts else LONGEST_TIMEOUT_MS
        body = {"resource": msgspec.to_builtins(capacity), "overCommitTimeout": timeout_ms}
        await self._call("POST", f"{self._url}/nodes/{node_id}/resource", body)

    async def kill_container(self, container_id: str) -> None:
        await self._call("POST", f"{self._url}/containers/{container_id}/signal/FORCEFUL_SHUTDOWN")

    async def _list(self, url: str, kind: type[T], wrapper: str, field: str) -> list[T]:
        document = msgspec.json.decode(await self._call("GET", url), type=dict[str, Any] | None)
        content = (document or {}).get(wrapper, document)  # Only some responses have the wrapper.
        items = content.get(field) if isinstance(content, dict) else None
        return [msgspec.convert(each, kind, strict=False) for each in as_list(items or [])]

    async def _call(self, method: str, url: str, body: object = None) -> bytes:
        response = await self._http.request(method, url, json=body, headers=ACCEPT_JSON)
        if not response.is_success:
            cause = " ".join(response.text.split())[:ERROR_CHARACTERS_MAX]
            raise AdapterError(f"YARN answered {method} {url} with {response.status_code}: {cause}")
        return response.content
