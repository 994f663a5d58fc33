"""A stand-in for systemctl's `enable`, `start` and `show` on a machine of `machines.py`.

It applies ExecStart=, User= and StateDirectory=, and waits for READY=1 as Type=notify does.
The first argument is the directory for the units' output.
"""

import os
import pwd
import shlex
import socket
import subprocess
import sys
from pathlib import Path

START_S_MAX = 120


def record_statuses(notifications, unit, message):
    """Keep the unit's latest status text in a file, in a process that ends with the machine."""
    if os.fork():
        return
    os.closerange(0, 3)  # ssh would wait for these.
    notifications.settimeout(None)
    while True:
        for line in message.splitlines():
            if line.startswith(b"STATUS="):
                Path(f"/run/{unit}.status").write_bytes(line.removeprefix(b"STATUS="))
        message = notifications.recv(4096)


def start(unit, journals):
    if os.path.exists(f"/run/{unit}.notify"):
        return
    lines = Path(f"/etc/systemd/system/{unit}.service").read_text().splitlines()
    options = dict(line.split("=", 1) for line in lines if "=" in line and line[0] != "#")
    assert options["Type"] == "notify"
    user = pwd.getpwnam(options.get("User", "root"))
    for name in options.get("StateDirectory", "").split():
        os.makedirs(f"/var/lib/{name}", int(options["StateDirectoryMode"], 8), exist_ok=True)
        os.chown(f"/var/lib/{name}", user.pw_uid, user.pw_gid)
    address = f"/run/{unit}.notify"
    with (
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications,
        open(f"{journals}/{socket.gethostname()}-{unit}.journal", "ab") as journal,
    ):
        notifications.bind(address)
        os.chmod(address, 0o666)
        process = subprocess.Popen(
            shlex.split(options["ExecStart"]),
            cwd="/",
            env={
                "PATH": "/usr/bin:/bin",
                "PYTHONPATH": os.environ["PYTHONPATH"],
                "NOTIFY_SOCKET": address,
            },
            user=user.pw_uid,
            group=user.pw_gid,
            extra_groups=(),
            stdin=subprocess.DEVNULL,
            stdout=journal,
            stderr=journal,
            start_new_session=True,
        )
        notifications.settimeout(1)
        for _ in range(START_S_MAX):
            try:
                if b"READY=1" in (message := notifications.recv(4096)).splitlines():
                    record_statuses(notifications, unit, message)
                    return
            except TimeoutError:
                if process.poll() is not None:
                    break
    sys.exit(f"{unit} did not report READY=1")


if __name__ == "__main__":
    verb, name = sys.argv[2], sys.argv[-1].removesuffix(".service")
    assert Path(f"/etc/systemd/system/{name}.service").exists()
    if verb == "start":
        start(name, sys.argv[1])
    elif verb == "show":
        status = Path(f"/run/{name}.status")
        print(status.read_text() if status.exists() else "")
    else:
        assert verb == "enable"
