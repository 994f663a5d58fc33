"""The common part of the adapters for CI servers: a pool of agents that run one build each."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, TypeVar

import httpx
import msgspec

from schedulers.elastic.adapters.adapter import (
    Adapter,
    AdapterError,
    Node,
    NodeReport,
    Pending,
    Settings,
)
from schedulers.elastic.sizes import Size


class PoolSettings(Settings, frozen=True, kw_only=True):
    """`labels` lists the labels or tags of each profile's agents."""

    url: str
    token: str
    labels: dict[str, tuple[str, ...] | str] = msgspec.field(default_factory=dict)
    arguments: tuple[str, ...] = ()  # Further arguments of the agent's program.

    def __post_init__(self) -> None:
        try:
            url = httpx.URL(self.url)
        except httpx.InvalidURL:
            url = httpx.URL()
        if url.scheme not in ("http", "https") or not url.host or url.userinfo or url.query:
            raise ValueError("url must be the server's address, such as https://ci.example.com")
        if not (self.token and self.token.isascii() and self.token.isprintable()):
            raise ValueError("token must be an API token of the server")


S = TypeVar("S", bound=PoolSettings)


class BuildPool(Adapter[S]):
    """An agent's task has exactly its profile, which includes the agent's own program."""

    is_single_use = True

    def addresses(self) -> Mapping[str, str]:
        return {"server": self.url}

    def profiles_used(self) -> Sequence[str]:
        return list(self.settings.labels)

    def node_overhead(self) -> Size:
        return Size()

    @property
    def url(self) -> str:
        """The server's address without a trailing slash."""
        return self.settings.url.rstrip("/")

    def labels_of(self, profile: str) -> tuple[str, ...]:
        """Return the labels of a profile's agents. The default label is the cluster's name."""
        labels = self.settings.labels.get(profile, (self.cluster,))
        return tuple(labels.replace(",", " ").split()) if isinstance(labels, str) else labels

    def profile_for(self, labels: Collection[str]) -> str | None:
        """Return the first profile that has all labels, "" for the default one, or None."""
        profiles = self.settings.labels or [""]
        return next((each for each in profiles if set(labels) <= set(self.labels_of(each))), None)

    async def call(
        self, method: str, path: str, *, allowed: Collection[int] = (), **options: Any
    ) -> httpx.Response:
        """Send a request. Raises: AdapterError or HTTPError unless its status is 2xx or allowed."""
        response = await self.http.request(method, self.url + path, **options)
        if response.status_code in (401, 403):
            raise AdapterError(
                f"{self.url} refused {method} {path} with status {response.status_code}; check "
                "settings.token and its permissions"
            )
        return response if response.status_code in allowed else response.raise_for_status()


def count_builds(profiles: Iterable[str | None]) -> list[Pending]:
    """Return the waiting builds by profile. None stands for a build of other agents."""
    counts = Counter(each for each in profiles if each is not None)
    return [Pending(Size(), count, profile) for profile, count in counts.items()]


def report_agent(node: Node, *, is_busy: bool, is_spent: bool = False) -> NodeReport:
    """Return the report of a connected agent."""
    used = node.capacity if is_busy else Size()
    return NodeReport(used=used, containers=int(is_busy), is_spent=is_spent)
