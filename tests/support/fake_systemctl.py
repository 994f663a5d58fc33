"""A stand-in for `systemctl enable --now UNIT...` on a machine of `tests.support.machines`.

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


def start(unit, journals):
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
                if b"READY=1" in notifications.recv(4096).splitlines():
                    return
            except TimeoutError:
                if process.poll() is not None:
                    break
    sys.exit(f"{unit} did not report READY=1")


if __name__ == "__main__":
    assert sys.argv[2:4] == ["enable", "--now"]
    for each in sys.argv[4:]:
        start(each, sys.argv[1])
