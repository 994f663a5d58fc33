"""Debian's Prometheus server on a loopback port."""

import contextlib
import subprocess

import httpx
import pytest

from quorate.cli.dev.processes import end_with_parent, free_ports
from tests.support.clusters import wait_for
from tests.support.runtimes import find_program


@contextlib.contextmanager
def running_prometheus(directory, config_file=None, backfill="", flags=()):
    """Yield the URL of a server. `backfill` is past samples in the OpenMetrics format."""
    server, promtool = find_program("prometheus"), find_program("promtool")
    if not server or not promtool:
        pytest.skip("Prometheus is neither installed nor unpacked; `make test` unpacks it")
    data = directory / "prometheus-data"
    if backfill:
        samples = directory / "backfill.txt"
        samples.write_text(f"{backfill}# EOF\n")
        create = ("tsdb", "create-blocks-from", "openmetrics", "--max-block-duration=1000h")
        subprocess.run([promtool, *create, samples, data], check=True, capture_output=True)
    if config_file is None:
        config_file = directory / "empty.yml"
        config_file.write_text("{}\n")
    address = f"127.0.0.1:{free_ports(1)[0]}"
    command = [
        server,
        f"--config.file={config_file}",
        f"--web.listen-address={address}",
        f"--storage.tsdb.path={data}",
        "--storage.tsdb.retention.time=1y",
        *flags,
    ]
    log = directory / "prometheus.log"
    with log.open("w") as output:
        process = subprocess.Popen(command, stderr=output, preexec_fn=end_with_parent)

    def is_ready():
        assert process.poll() is None, log.read_text()
        with contextlib.suppress(httpx.HTTPError):
            return httpx.get(f"http://{address}/-/ready", trust_env=False).is_success
        return False

    try:
        wait_for(is_ready, "Prometheus")
        yield f"http://{address}"
    finally:
        process.kill()
        process.wait()
