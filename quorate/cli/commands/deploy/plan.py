"""The hosts, ports and paths of the cluster that `quorate init` describes."""

import re
from dataclasses import dataclass
from pathlib import Path

from protocol.parsing.addresses import parse_address

CONFIG_ROOT = Path("/etc/quorate")
STATE_ROOT = Path("/var/lib/quorate")
AGENT = "agent"  # The directory with the files that all agents share.
MASTER_PORT, AGENT_PORT = 7000, 7100
MASTER_METRICS_PORT, AGENT_METRICS_PORT = 9700, 9710


@dataclass(frozen=True, slots=True)
class Plan:
    """The validated arguments of `quorate init`."""

    masters: tuple[str, ...]
    out: Path  # An absolute path.
    cluster: str
    admin: str
    token_ttl_s: int
    program: str
    is_in_place: bool  # Whether the daemons run on this host, with all their files in `out`.

    def directory_of(self, master: str) -> str:
        """Return the name of the directory in `out` with one master's files."""
        host, port = parse_address(master)
        is_shared = [parse_address(each)[0] for each in self.masters].count(host) > 1
        return re.sub(r"[^\w.-]", "_", f"master-{host}-{port}" if is_shared else f"master-{host}")

    def config_dir(self, master: str = "") -> Path:
        """Return the directory from which a master, or else an agent, reads its files."""
        if self.is_in_place:
            return self.out / (self.directory_of(master) if master else AGENT)
        return CONFIG_ROOT / ("master" if master else AGENT)

    def state_dir(self, name: str, master: str = "") -> Path:
        """Return a directory to which a master, or else an agent, writes."""
        return (self.config_dir(master) if self.is_in_place else STATE_ROOT) / name
