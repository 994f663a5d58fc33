"""The result of translating an app or a pod."""

from dataclasses import dataclass

from msgspec.structs import replace

from schedulers.sdk import Backoff, InstanceSpec, UpdatePolicy


@dataclass(frozen=True, slots=True)
class PublishedPort:
    """A port as service discovery sees it."""

    name: str  # Empty if the definition gives it none.
    protocol: str  # tcp, udp or udp,tcp
    service_port: int  # 0 for a pod.
    labels: dict[str, str]


@dataclass(frozen=True, slots=True)
class Blueprint:
    """The arguments for a replica set. `spec` does not yet name the version and the labels."""

    spec: InstanceSpec
    policy: UpdatePolicy
    stops_oldest: bool
    ports: tuple[PublishedPort, ...]  # In the order of `spec.ports`.

    def runs_same_tasks(self, other: "Blueprint") -> bool:
        """Return whether running instances satisfy both blueprints, and so need no restart."""
        return _essence(self.spec) == _essence(other.spec)


def _essence(spec: InstanceSpec) -> InstanceSpec:
    return replace(spec, backoff=Backoff(), unreachable_s=None, stop_delay_s=0)
