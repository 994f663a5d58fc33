"""Run one test host: boot it with systemd-nspawn, and boot it again whenever it reboots.

    python -m tests.hosts.container BED_DIRECTORY HOST

Each boot gets a new network namespace and new cgroups, so that no kernel state of the host survives
a reboot. SIGTERM cuts the power.
"""

import contextlib
import fcntl
import os
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

from tests.hosts.layout import PACKAGES, PREFIX_LENGTH, SHARED, Layout

EXIT_REBOOT = 133
CGROUP_REMOVAL_S_MAX = 60
NSPAWN_OPTIONS = (
    *("--register=no", "--keep-unit"),  # The machine itself need not run systemd.
    *("--console=pipe", "--resolv-conf=off", "--timezone=off", "--link-journal=no"),
    "--capability=CAP_NET_ADMIN,CAP_BPF,CAP_IPC_LOCK",
    "--kill-signal=SIGRTMIN+3",
)
# The agent needs system calls that the seccomp filter of systemd-nspawn denies.
NSPAWN_ENVIRONMENT = {"SYSTEMD_SECCOMP": "0", "SYSTEMD_NSPAWN_LOCK": "0"}
# systemd-nspawn mounts the controllers of cgroup v1 read-only.
FIRST_PROGRAM = """
for point in $(awk '$3 == "cgroup" { print $2 }' /proc/mounts); do
    mount -o remount,bind,rw $point
done
exec /lib/systemd/systemd
"""
JOIN_CGROUPS = 'while [ "$1" != -- ]; do echo $$ > "$1/cgroup.procs"; shift; done; shift; exec "$@"'


class PowerCut(Exception):
    """The host must stop at once."""


def main(directory, host):
    layout = Layout.load(Path(directory))
    with open(layout.power_lock(host), "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        lock.truncate(0)
        print(os.getpid(), file=lock, flush=True)
        power_cut, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(wakeup)
        signal.signal(signal.SIGTERM, lambda number, frame: None)
        watched = [power_cut, *([os.pidfd_open(layout.owner)] if layout.owner else [])]
        with contextlib.suppress(PowerCut):
            while boot(layout, host, watched) == EXIT_REBOOT:
                pass


def boot(layout, host, watched):
    """Run the host once, and return the exit code of systemd-nspawn.

    Raises: PowerCut when one of the descriptors in `watched` becomes readable.
    """
    name = layout.kernel_name(host)
    release(layout, host)
    try:
        connect(layout, host)
        command = [
            *("sh", "-ec", JOIN_CGROUPS, "-", *create_cgroups(name), "--"),
            *("systemd-nspawn", *NSPAWN_OPTIONS, f"--directory={layout.root(host)}"),
            *(f"--machine={name}", f"--hostname={host}"),
            f"--network-namespace-path=/run/netns/{name}",
            f"--bind={layout.shared}:{SHARED}",
            f"--bind-ro={layout.packages}:{PACKAGES}",
            *("/bin/sh", "-c", FIRST_PROGRAM),
        ]
        process = subprocess.Popen(command, env=os.environ | NSPAWN_ENVIRONMENT)
        exited = os.pidfd_open(process.pid)
        ready, _, _ = select.select([exited, *watched], [], [])
        os.close(exited)
        if ready != [exited]:
            raise PowerCut
        return process.wait()
    finally:
        release(layout, host)


def connect(layout, host):
    """Create the host's network namespace, with one link to the bed's bridge."""
    name, number = layout.kernel_name(host), layout.number(host)
    port, mac = f"port{number}", f"02:00:00:00:00:{number:02x}"
    for line in (
        f"netns add {name}",
        f"-n {layout.switch} link add {port} type veth peer name eth0 address {mac} netns {name}",
        f"-n {layout.switch} link set {port} master bridge up",
        f"-n {name} address add {layout.address(host)}/{PREFIX_LENGTH} dev eth0",
        f"-n {name} link set eth0 up",
        f"-n {name} link set lo up",
    ):
        subprocess.run(["ip", *line.split()], check=True)


def release(layout, host):
    """Kill the host's processes, and remove its network namespace and its cgroups."""
    name = layout.kernel_name(host)
    # The link goes first, because a host that loses power closes no connection.
    unplug = f"-n {layout.switch} link delete port{layout.number(host)}"
    for line in (unplug, f"netns delete {name}"):
        subprocess.run(["ip", *line.split()], capture_output=True)
    cgroups = [point / name for point in find_hierarchies() if (point / name).exists()]
    for cgroup in cgroups:
        if (cgroup / "cgroup.kill").exists():
            (cgroup / "cgroup.kill").write_text("1")
    deadline_s = time.monotonic() + CGROUP_REMOVAL_S_MAX
    while cgroups := [cgroup for cgroup in cgroups if cgroup.exists()]:
        if time.monotonic() > deadline_s:
            raise TimeoutError(f"the cgroups {cgroups} still have processes")
        for cgroup in cgroups:
            for directory, _, _ in os.walk(cgroup, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(directory)
        time.sleep(0.02)


def create_cgroups(name):
    """Create a cgroup in every hierarchy. It becomes the root of the host's cgroup namespace."""
    cgroups = [point / name for point in find_hierarchies()]
    for cgroup in cgroups:
        cgroup.mkdir()
        if (cgroup / "tasks").exists():  # A new cpuset of cgroup v1 is empty.
            for setting in ("cpuset.cpus", "cpuset.mems"):
                if (cgroup / setting).exists():
                    (cgroup / setting).write_text((cgroup.parent / setting).read_text())
    return cgroups


def find_hierarchies():
    """Return the mount point of each cgroup hierarchy."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    points = {point for _, point, kind, *_ in mounts if kind in ("cgroup", "cgroup2")}
    return [Path(point) for point in sorted(points) if point.startswith("/sys/fs/cgroup")]


if __name__ == "__main__":
    main(*sys.argv[1:])
