"""Simulated machines on a private network, with stand-ins for ssh and systemctl.

Each machine has its own network, mount, UTS and PID namespaces. It writes to /etc, /opt and /var
through overlays, and has no cgroups, because the machines would share the host's.
"""

import os
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.faults.harness.networks import Net, network

ROOT = Path(__file__).parents[2]
COMMAND_S_MAX = 300

SET_UP = """
mount -t tmpfs tmpfs {scratch}
overlay() {{
    mkdir -p -m 755 {scratch}/upper$1 {scratch}/work$1
    mount -t overlay overlay -o lowerdir=$1,upperdir={scratch}/upper$1,workdir={scratch}/work$1 $1
}}
for directory in {overlaid}; do overlay $directory; done
mount -t tmpfs tmpfs /run
for point in $(awk '$3 ~ /^cgroup/ {{ print $2 }}' /proc/mounts); do umount -l $point; done
rm -rf /etc/quorate /etc/systemd/system/quorate-* /opt/quorate /var/lib/quorate
mkdir -p /etc/systemd/system /opt/quorate/bin /var/lib/quorate
mount --bind {state} /var/lib/quorate
cp {bin}/quorate /opt/quorate/bin/
cp {hosts} /etc/hosts
echo {name} > /proc/sys/kernel/hostname
echo started
while :; do sleep 1000; done
"""
PROGRAMS = {
    "quorate": 'exec {python} -P -m quorate.cli "$@"',
    "systemctl": 'exec {python} -P -m tests.support.fake_systemctl {directory} "$@"',
    "ssh": """
pid=$(cat {directory}/"${{1#root@}}".pid) && shift
exec nsenter -t "$pid" -m -n -u env -i PATH="$PATH" HOME=/run PYTHONPATH={root} \\
    nsenter --pid=/proc/1/ns/pid sh -c "$*"
""",
}


class Machines:
    """The named machines, and a workstation on their network that `run` executes scripts on."""

    def __init__(self, names, net, directory):
        self.names, self.net, self.directory = names, net, directory
        self.home = directory / "home"
        self._hosts = directory / "hosts"

    def run(self, script):
        """Run a bash script on the workstation, and stop at its first failing command."""
        return subprocess.run(
            [
                *("nsenter", f"--net=/run/netns/{self.net.names[-1]}", "unshare", "--mount"),
                *("bash", "-eu", "-o", "pipefail", "-c"),
                f"mount --bind {self._hosts} /etc/hosts\n{script}",
            ],
            cwd=self.home,
            env={
                "HOME": str(self.home),
                "PATH": f"{self.directory}/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                "PYTHONPATH": str(ROOT),
            },
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_S_MAX,
        )

    def journals(self):
        """Return the end of every unit's output."""
        paths = sorted(self.directory.glob("*.journal"))
        return "\n".join(f"--- {path.name}\n{path.read_text()[-2000:]}" for path in paths)

    def _write_files(self):
        self.home.mkdir()
        hosts = [("localhost", "127.0.0.1"), *zip(self.names, self.net.addresses, strict=False)]
        self._hosts.write_text("".join(f"{address} {name}\n" for name, address in hosts))
        (self.directory / "bin").mkdir()
        for name, text in PROGRAMS.items():
            path = self.directory / "bin" / name
            body = text.format(python=sys.executable, directory=self.directory, root=ROOT)
            path.write_text(f"#!/bin/sh\n{body}\n")
            path.chmod(0o755)

    @contextmanager
    def _boot(self, place):
        name = self.names[place]
        scratch, state = self.directory / f"{name}.scratch", self.directory / f"{name}.state"
        scratch.mkdir()
        state.mkdir(mode=0o755)
        script = SET_UP.format(
            name=name,
            scratch=scratch,
            state=state,
            bin=self.directory / "bin",
            overlaid=" ".join(["/etc", "/opt", "/var/lib", "/var/log", *_private_ancestors()]),
            hosts=self._hosts,
        )
        command = [
            *("nsenter", f"--net=/run/netns/{self.net.names[place]}"),
            *("unshare", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child"),
            *("bash", "-e", "-c", script),
        ]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdout=pipe, stderr=subprocess.STDOUT, text=True) as process:
            try:
                if (line := process.stdout.readline()) != "started\n":
                    pytest.skip(f"needs namespaces and overlay mounts: {line.strip()}")
                (self.directory / f"{name}.pid").write_text(str(process.pid))
                yield
            finally:
                process.kill()  # The kernel then kills every process of the PID namespace.
                process.stdout.read()


def _private_ancestors():
    """Return the directories that hide Python or the source from a daemon's unprivileged user."""
    paths = (Path(sys.base_prefix).resolve(), Path(sys.prefix).resolve(), ROOT.resolve())
    ancestors = {each for path in paths for each in (path, *path.parents)}
    return sorted(str(each) for each in ancestors if not os.stat(each).st_mode & 0o001)


@contextmanager
def running_machines(names, directory):
    """Yield the machines, and end all their processes afterwards. Skips the test without root."""
    with network(len(names) + 1, Net) as net, ExitStack() as stack:
        machines = Machines(names, net, directory)
        machines._write_files()
        for place in range(len(names)):
            stack.enter_context(machines._boot(place))
        yield machines
