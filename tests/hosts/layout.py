"""The names, addresses and files of a test bed."""

import hashlib
import json
from dataclasses import dataclass
from pathlib import Path

DOMAIN = "example.com"
# The bridge has a network namespace of its own, so all beds can use the same addresses.
SUBNET, PREFIX_LENGTH = "10.77.0", 24
SWITCH_ADDRESS = f"{SUBNET}.1"
FIRST_HOST_NUMBER = 10
# Every host has these two directories of the bed. The second one is read-only.
SHARED, PACKAGES = "/shared", "/srv/packages"
DESCRIPTION = "bed.json"


@dataclass(frozen=True)
class Layout:
    """A bed in `directory`. Its hosts lose power when the process `owner` exits, unless it is 0."""

    directory: Path
    hosts: tuple[str, ...]
    owner: int

    @classmethod
    def load(cls, directory):
        description = json.loads((directory / DESCRIPTION).read_text())
        return cls(directory, tuple(description["hosts"]), description["owner"])

    def save(self):
        description = {"hosts": self.hosts, "owner": self.owner}
        (self.directory / DESCRIPTION).write_text(json.dumps(description))

    @property
    def switch(self):
        """The network namespace of the bridge. Its name is unique to the bed's directory."""
        return f"bed-{hashlib.sha256(bytes(self.directory)).hexdigest()[:8]}"

    def kernel_name(self, host):
        """Return the name of the host's network namespace and of its cgroups."""
        return f"{self.switch}-{host}"

    def number(self, host):
        return FIRST_HOST_NUMBER + self.hosts.index(host)

    def address(self, host):
        return f"{SUBNET}.{self.number(host)}"

    @property
    def shared(self):
        return self.directory / "shared"

    @property
    def packages(self):
        return self.directory / "packages"

    @property
    def ssh_key(self):
        return self.directory / "ssh-key"

    def root(self, host):
        return self.directory / "hosts" / host

    def console_log(self, host):
        return self.directory / "hosts" / f"{host}.log"

    def power_lock(self, host):
        """Return the file that the host's container process locks and writes its pid to."""
        return self.directory / "hosts" / f"{host}.pid"
