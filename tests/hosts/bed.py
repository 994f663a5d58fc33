"""A test bed: hosts with systemd on a private network, with one shared directory.

with Bed.start(directory) as bed:
    bed.install()
    deploy(bed)  # From tests.hosts.deployment.
    bed["m1"].reboot()
    bed.client.run("quorate agent list")
"""

import os
import re
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest

from tests.hosts import software
from tests.hosts.base_tree import base_tree
from tests.hosts.container import find_hierarchies, release
from tests.hosts.host import Host
from tests.hosts.layout import PACKAGES, PREFIX_LENGTH, SWITCH_ADDRESS, Layout
from tests.support.third_party import cached, require_programs

CLIENT = "client"
SERVERS = ("m1", "m2", "m3")
SERVERS_MAX = 200  # The hosts share a /24 network.
ENVIRONMENT = "/opt/quorate"


class Bed:
    """The `servers` for the daemons, and a `client` for the user's commands and files."""

    def __init__(self, directory):
        """Attach to the bed that was started in the directory."""
        self._layout = Layout.load(Path(directory).resolve())
        self.hosts = [Host(self._layout, name) for name in self._layout.hosts]
        self.client, *self.servers = self.hosts
        self.shared = self._layout.shared  # Every host has this directory as /shared.

    @classmethod
    def start(cls, directory, servers=SERVERS, *, is_detached=False):
        """Create a bed in a new directory and boot its hosts, or skip the test if that cannot work.

        The hosts lose power when the calling process exits, unless the bed is detached.
        """
        names = (CLIENT, *servers)
        is_valid = all(re.fullmatch("[a-z][a-z0-9]{0,30}", name) for name in names)
        if not is_valid or len(set(names)) < len(names) or len(servers) > SERVERS_MAX:
            raise ValueError(
                f"give at most {SERVERS_MAX} different names of lowercase letters and digits, "
                f"other than {CLIENT}, instead of {' '.join(servers)}"
            )
        _require_support()
        tree = base_tree()
        layout = Layout(Path(directory).resolve(), names, 0 if is_detached else os.getpid())
        layout.directory.mkdir(mode=0o700, parents=True)
        for path in (layout.shared, layout.packages / "wheels", layout.root(CLIENT).parent):
            path.mkdir(parents=True)
        layout.shared.chmod(0o1777)
        layout.save()
        bed = cls(directory)
        try:
            subprocess.run(["ssh-keygen", "-qted25519", "-N", "", "-f", layout.ssh_key], check=True)
            _create_switch(layout.switch)
            in_parallel(lambda host: host.create_files(tree), bed.hosts)
            in_parallel(Host.power_on, bed.hosts)
        except BaseException:
            bed.stop()
            raise
        return bed

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def __getitem__(self, name):
        """Return a host by its name or its DNS name."""
        for host in self.hosts:
            if name in (host.name, host.dns_name):
                return host
        raise KeyError(f"the bed has no host {name}; it has {', '.join(self._layout.hosts)}")

    def publish(self, revision=None):
        """Return a git URL from which the hosts' pip can install a revision or the working tree."""
        return f"file://{PACKAGES}/{self._export(revision).parent.name}/quorate"

    def install(self, revision=None, hosts=None):
        """Install a revision or the working tree into /opt/quorate. No daemon is restarted."""
        source = self._export(revision)
        requirements, _ = software.requirements_of(source)
        directory = f"{PACKAGES}/{source.parent.name}"
        (source.parent / "requirements.txt").write_text("\n".join(requirements))
        add_requirements = f"{ENVIRONMENT}/bin/pip install -qr {directory}/requirements.txt"

        def build_environment(host, cache):
            host.run(f"python3 -m venv {ENVIRONMENT}; {add_requirements}")
            shutil.move(host.path(ENVIRONMENT), cache)

        def install_on(host):
            # An existing installation is changed in place, as an operator's upgrade does it.
            host.run(add_requirements)
            host.run(f"{ENVIRONMENT}/bin/pip install -q --force-reinstall --no-deps {wheel}")

        hosts = self.hosts if hosts is None else hosts
        for host in (self.client, *hosts):  # The client builds the wheel.
            if not host.path(ENVIRONMENT).exists():
                build = partial(build_environment, host)
                template = cached("hosts-environment", (base_tree(), requirements), build)
                subprocess.run(["cp", "-a", template, host.path(ENVIRONMENT)], check=True)
        self.client.run(
            f"{ENVIRONMENT}/bin/pip wheel -q --no-deps -w /var/wheel {directory}/quorate"
        )
        [built] = self.client.path("/var/wheel").iterdir()
        shutil.move(built, source.parent)
        wheel = f"{directory}/{built.name}"
        in_parallel(install_on, hosts)

    def stop(self):
        """Cut the power of all hosts, and delete the bed with its directory."""
        in_parallel(Host.cut_power, self.hosts)
        for host in self.hosts:  # A container process that was killed has not cleaned up.
            release(self._layout, host.name)
        subprocess.run(["ip", "netns", "delete", self._layout.switch], capture_output=True)
        subprocess.run(["rm", "-rf", "--one-file-system", self._layout.directory], check=True)

    def _export(self, revision):
        """Put the revision's source and the wheels of its requirements where the hosts see them."""
        source = Path(tempfile.mkdtemp(prefix="source-", dir=self._layout.packages), "quorate")
        software.export(revision, source)
        for wheel in software.wheels_of(source).glob("*.whl"):
            if not (self._layout.packages / "wheels" / wheel.name).exists():
                shutil.copy(wheel, self._layout.packages / "wheels")
        return source


def in_parallel(action, hosts):
    """Call `action(host)` for all hosts at once, and return the results."""
    with ThreadPoolExecutor(len(hosts) or 1) as pool:
        return list(pool.map(action, hosts))


def _require_support():
    if os.geteuid() != 0:
        pytest.skip("the test hosts need root")
    require_programs("systemd-nspawn", "ip", "nsenter", "ssh", "git")
    if not any((point / "cgroup.controllers").exists() for point in find_hierarchies()):
        pytest.skip("the test hosts need a mounted cgroup v2 hierarchy, alone or beside cgroup v1")


def _create_switch(name):
    """Create a bridge in a network namespace that has no other link, and so no route outside."""
    for line in (
        f"netns add {name}",
        f"-n {name} link add bridge address 02:00:00:00:00:01 type bridge",
        f"-n {name} address add {SWITCH_ADDRESS}/{PREFIX_LENGTH} dev bridge",
        f"-n {name} link set bridge up",
    ):
        subprocess.run(["ip", *line.split()], check=True)
