"""The `settings` section of a YARN cluster's definition."""

import re
from typing import Annotated

import msgspec

from schedulers.elastic.adapters.adapter import Settings
from schedulers.elastic.sizes import Size

RESOURCE_MANAGER_PORTS = ("client", "scheduler", "tracker", "admin", "web")
# The control plane finds and sizes the daemons through these properties.
MANAGED_PROPERTY = re.compile(
    r"yarn\.(resourcemanager|nodemanager)\.(.*\.)?(address|hostname)"
    r"|yarn\.nodemanager\.resource\.(memory-mb|cpu-vcores)"
    r"|mapreduce\.shuffle\.port"
)
MINIMUM_DEFAULTS = {
    "yarn.scheduler.minimum-allocation-mb": 128,
    "yarn.scheduler.minimum-allocation-vcores": 1,
}
NOT_XML = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f]")


class Daemon(Settings, frozen=True):
    """The resources of one Hadoop daemon, without the containers that it starts."""

    cpus: Annotated[float, msgspec.Meta(ge=0.001, le=1024)] = 0.2
    mem: Annotated[float, msgspec.Meta(ge=256, le=1 << 24)] = 1024  # In MiB.

    @property
    def size(self) -> Size:
        return Size(round(self.cpus, 3), int(self.mem))


class YarnSettings(Settings, frozen=True):
    """The options of the Hadoop daemons and of their clients."""

    filesystem: str = ""  # `fs.defaultFS`, such as hdfs://10.0.0.5:8020.
    # Further Hadoop properties.
    properties: dict[str, str | int | float | bool] = msgspec.field(default_factory=dict)
    vcores_per_cpu: Annotated[int, msgspec.Meta(ge=1, le=100)] = 1
    resource_manager: Daemon = Daemon()
    node_manager: Daemon = Daemon()
    job_history: Daemon = Daemon()
    java_options: tuple[str, ...] = ()  # Options for the daemons' JVMs.
    # Fixed ports of the ResourceManager, by name.
    ports: dict[str, Annotated[int, msgspec.Meta(ge=1, le=65535)]] = msgspec.field(
        default_factory=dict
    )

    def __post_init__(self) -> None:
        if self.filesystem and not re.match(r"[A-Za-z][A-Za-z0-9+.-]*:/", self.filesystem):
            raise ValueError(
                f"the filesystem {self.filesystem!r} is not a URI; write it as hdfs://HOST:PORT"
            )
        for name in self.ports.keys() - RESOURCE_MANAGER_PORTS:
            known = ", ".join(RESOURCE_MANAGER_PORTS)
            raise ValueError(f"the ResourceManager has no port {name!r}; its ports are {known}")
        if len(set(self.ports.values())) < len(self.ports):
            raise ValueError("two of the ResourceManager's ports have the same number")
        for name, value in [*self.properties.items(), ("fs.defaultFS", self.filesystem)]:
            if MANAGED_PROPERTY.fullmatch(name):
                raise ValueError(
                    f"the control plane sets the property {name}; remove it, and use "
                    "`profiles` for sizes or `ports` for the ResourceManager's ports"
                )
            if name in MINIMUM_DEFAULTS and not re.fullmatch(r"[1-9][0-9]{0,8}", str(value)):
                raise ValueError(f"the property {name} must be a positive whole number")
            if NOT_XML.search(f"{name}{value}"):
                raise ValueError(f"the property {name!r} contains a control character")

    def vcores(self, size: Size) -> int:
        """Return the whole virtual cores that fit into the size."""
        return round(size.cpus * 1000) * self.vcores_per_cpu // 1000

    def size(self, vcores: int, mem_mib: int) -> Size:
        """Return the smallest size that holds these amounts of YARN's."""
        return Size(-(-vcores * 1000 // self.vcores_per_cpu) / 1000, mem_mib)
