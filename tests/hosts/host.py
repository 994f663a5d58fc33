"""One host of a test bed: its files, its power and the commands that run on it."""

import fcntl
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time

from tests.hosts.layout import DOMAIN, PACKAGES
from tests.hosts.software import ROOT

COMMAND_S_MAX = 600
BOOT_S_MAX = 300  # A reboot includes the shutdown, in which tasks have their grace periods.
# All hosts of a bed share one throwaway key, as host key and as root's key.
SSH_OPTIONS = ("BatchMode=yes", "LogLevel=ERROR", "KexAlgorithms=curve25519-sha256")
PATH = "/opt/quorate/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"


def wait_until(condition, description, timeout_s=120):
    """Return the first true result of `condition()`. Raises: TimeoutError."""
    deadline_s = time.monotonic() + timeout_s
    while not (result := condition()):
        if time.monotonic() > deadline_s:
            raise TimeoutError(f"waited {timeout_s} s for {description}")
        time.sleep(0.5)
    return result


class Host:
    """A host whose own name resolves to 127.0.1.1. Other hosts know it only as `dns_name`."""

    def __init__(self, layout, name):
        self._layout = layout
        self.name = name
        self.dns_name = f"{name}.{DOMAIN}"
        self.address = layout.address(name)

    def path(self, path):
        """Return the place of one of the host's files on this machine. /run and /tmp are absent."""
        return self._layout.root(self.name) / path.lstrip("/")

    def write(self, path, text):
        """Create or replace a file on the host."""
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)

    def run(self, script, timeout_s=COMMAND_S_MAX):
        """Run a bash script as root in /root, and return its output. Fail if a command fails."""
        done = self.attempt(script, timeout_s)
        assert done.returncode == 0, (
            f"exit code {done.returncode} on {self.name}: {script}\n{done.stdout}{done.stderr}"
        )
        return done.stdout

    def attempt(self, script, timeout_s=COMMAND_S_MAX):
        """Run a script as `run` does, and return the `CompletedProcess` whatever its exit code."""
        command = self.ssh_command(shlex.join(["bash", "-e", "-o", "pipefail", "-c", script]))
        options = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
        return subprocess.run(command, timeout=timeout_s, **options)

    def ssh_command(self, *words):
        """Return the command that logs in to the host from this machine."""
        known_hosts = f'UserKnownHostsFile="{self.path("/etc/ssh/ssh_known_hosts")}"'
        options = (*SSH_OPTIONS, known_hosts, "ConnectTimeout=10", "ServerAliveInterval=10")
        return [
            *("nsenter", f"--net=/run/netns/{self._layout.switch}"),
            *("ssh", "-F", "none", "-i", str(self._layout.ssh_key)),
            *(f"-o{option}" for option in options),
            *(f"root@{self.address}", *words),
        ]

    def journal(self, *units):
        """Return the messages of the units, or all messages, from all boots."""
        return self.run(shlex.join(["journalctl", "--no-pager", *(f"-u{unit}" for unit in units)]))

    @property
    def is_on(self):
        with open(self._layout.power_lock(self.name), "a") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
        return False

    def power_on(self):
        """Boot the host if it is off, and wait until it has started its units."""
        if not self.is_on:
            module = ("-m", "tests.hosts.container", self._layout.directory, self.name)
            with open(self._layout.console_log(self.name), "a") as log:
                streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
                command = ["setsid", "--fork", sys.executable, *module]
                subprocess.run(command, cwd=ROOT, check=True, **streams)
        self._wait_for_boot()

    def reboot(self):
        """Shut the host down in order, and wait until it has started its units again."""
        boot_id = self._wait_for_boot()
        self.attempt("systemctl reboot")  # The shutdown may close the connection first.
        self._wait_for_boot(other_than=boot_id)

    def power_off(self):
        """Shut the host down in order, and wait until it is off."""
        self.attempt("systemctl poweroff")
        wait_until(lambda: not self.is_on, f"{self.name} to shut down", BOOT_S_MAX)

    def cut_power(self):
        """Disconnect the host and kill its processes. Unlike a disk, it keeps unsynced writes."""
        if self.is_on:
            pid = wait_until(self._layout.power_lock(self.name).read_text, "the container's pid")
            os.kill(int(pid), signal.SIGTERM)
            wait_until(lambda: not self.is_on, f"{self.name} to lose power")

    def _wait_for_boot(self, other_than=""):
        def read_new_boot_id():
            script = "systemctl is-system-running --wait || :; cat /proc/sys/kernel/random/boot_id"
            match self.attempt(script).stdout.split():
                case ["running" | "degraded", boot_id] if boot_id != other_than:
                    return boot_id
            return None

        description = f"{self.name} to boot; see {self._layout.console_log(self.name)}"
        return wait_until(read_new_boot_id, description, BOOT_S_MAX)

    def create_files(self, base_tree):
        """Give the host a copy of the base tree, and configure its names, ssh and pip."""
        layout = self._layout
        subprocess.run(["cp", "-a", "--reflink=auto", base_tree, self.path("/")], check=True)
        names = "".join(f"{layout.address(each)} {each}.{DOMAIN}\n" for each in layout.hosts)
        public_key = layout.ssh_key.with_suffix(".pub").read_text()
        files = {
            "/etc/hostname": f"{self.name}\n",
            "/etc/hosts": f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n{names}",
            "/etc/environment": f"PATH={PATH}\n",
            "/etc/profile.d/path.sh": f"PATH={PATH}\n",
            "/etc/pip.conf": f"[global]\nno-index = true\nfind-links = {PACKAGES}/wheels\n",
            "/etc/ssh/ssh_known_hosts": f"* {public_key}",
            "/etc/ssh/ssh_config.d/bed.conf": "\n".join((*SSH_OPTIONS, "")),
            "/root/.ssh/authorized_keys": public_key,
        }
        for path, text in files.items():
            self.write(path, text)
        for path in ("/etc/ssh/ssh_host_ed25519_key", "/root/.ssh/id_ed25519"):
            shutil.copy(layout.ssh_key, self.path(path))
