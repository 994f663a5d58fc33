"""The hosts, ports and paths of the cluster that `quorate init` describes."""

import re
from dataclasses import dataclass
from pathlib import Path

from protocol.parsing.addresses import parse_address

CONFIG_ROOT = Path("/etc/quorate")
STATE_ROOT = Path("/var/lib/quorate")
AGENT = "agent"  # The directory with the files that all agents share.
SCHEDULER = "scheduler"  # The name of the schedulers' command, directory and principal.
MASTER_PORT, AGENT_PORT, CONSOLE_PORT = 7000, 7100, 5050
USUAL_PORTS = range(MASTER_PORT, MASTER_PORT + 10)  # of the masters on a single host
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

    def directory_of(self, master: str, daemon: str = "master") -> str:
        """Return the directory in `out` of one master, or of the schedulers on its host."""
        host, port = parse_address(master)
        is_shared = [parse_address(each)[0] for each in self.masters].count(host) > 1
        return re.sub(
            r"[^\w.-]", "_", f"{daemon}-{host}-{port}" if is_shared else f"{daemon}-{host}"
        )

    def config_dir(self, master: str = "") -> Path:
        """Return the directory from which a master, or else an agent, reads its files."""
        if self.is_in_place:
            return self.out / (self.directory_of(master) if master else AGENT)
        return CONFIG_ROOT / ("master" if master else AGENT)

    @property
    def scheduler_directories(self) -> dict[str, str]:
        """The directory in `out` of each set of schedulers, and the address of its master."""
        if self.is_in_place:
            return {SCHEDULER: self.masters[0]}
        return {self.directory_of(each, SCHEDULER): each for each in self.masters}

    @property
    def scheduler_dir(self) -> Path:
        """The directory from which the schedulers read their files."""
        return (self.out if self.is_in_place else CONFIG_ROOT) / SCHEDULER

    def console_of(self, master: str) -> str:
        """Return the address on which a master serves the console, or "".

        On a single host, one master serves it. A cluster far from the default port probably runs
        beside another one, which has the console's port.
        """
        if not self.is_in_place:
            return f"0.0.0.0:{CONSOLE_PORT}"
        is_default = master == self.masters[0] and parse_address(master)[1] in USUAL_PORTS
        return f"127.0.0.1:{CONSOLE_PORT}" if is_default else ""

    def state_dir(self, name: str, master: str = "") -> Path:
        """Return a directory to which a master, or else an agent, writes."""
        return (self.config_dir(master) if self.is_in_place else STATE_ROOT) / name
