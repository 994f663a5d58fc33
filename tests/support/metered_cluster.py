"""An embedded cluster whose masters serve metrics."""

from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import free_ports


class MeteredCluster(EmbeddedCluster):
    """`metrics` holds the address of each master's listener."""

    def __init__(self, masters, *arguments, **options):
        super().__init__(masters, *arguments, **options)
        candidates = (f"127.0.0.1:{port}" for port in free_ports(2 * masters))
        self.metrics = [each for each in candidates if each not in self.addresses][:masters]
        for child, address in zip(self.masters, self.metrics, strict=True):
            child._command += ("--metrics", address)
