"""Debian's docker-registry on loopback, and images that umoci builds and skopeo pushes."""

import contextlib
import json
import os
import re
import subprocess

import psutil
import pytest

from tests.support.clusters import wait_for
from tests.support.runtimes import find_program

# The bcrypt hash of the password in `tests.support.images.LOGIN`, at the lowest cost.
HTPASSWD = "alice:$2b$04$ZC.0vXtgE6Yf1CJ9ZXwMs./mxArex5z75JkzzmtqmcPpD2rSjOq3e\n"


def require(name):
    """Return the path of a program, or skip the test."""
    return find_program(name) or pytest.skip(f"{name} is missing; `make test` unpacks it")


def run_tool(directory, name, *arguments):
    """Run umoci or skopeo in a directory, without the user's logins and proxies."""
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(directory),
        "XDG_RUNTIME_DIR": str(directory),
    }
    command = (require(name), *map(str, arguments))
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@contextlib.contextmanager
def docker_registry(directory, storage, certificates=None, *, needs_login=False):
    """Run a registry and yield its host:port.

    Debian's configuration listens on all interfaces, so the registry gets its own.
    """
    directory.mkdir()
    config = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": str(storage)}},
        "http": {"addr": "127.0.0.1:0", "secret": "tests"},
    }
    if certificates:
        config["http"]["tls"] = {
            "certificate": f"{certificates}/server.crt",
            "key": f"{certificates}/server.key",
        }
    if needs_login:
        (directory / "htpasswd").write_text(HTPASSWD)
        config["auth"] = {"htpasswd": {"realm": "tests", "path": f"{directory}/htpasswd"}}
    (directory / "config.yml").write_text(json.dumps(config))
    command, log = (require("docker-registry"), "serve", "config.yml"), directory / "log"
    with (
        log.open("w") as out,
        subprocess.Popen(command, cwd=directory, env={}, stdout=out, stderr=out) as process,
    ):
        try:
            wait_for(
                lambda: "listening on" in log.read_text() or process.poll() is not None,
                "the registry to listen",
            )
            found = re.search(r"listening on ([\d.]+:\d+)", log.read_text())
            assert found, log.read_text()
            sockets = psutil.Process(process.pid).net_connections()
            assert [f"{each.laddr.ip}:{each.laddr.port}" for each in sockets] == [found[1]]
            assert found[1].startswith("127.0.0.1:")
            yield found[1]
        finally:
            process.kill()
