"""Masters, an agent and a standalone log with the same credentials and settings."""

import os
import subprocess
import sys
from contextlib import ExitStack

from quorate.cli.dev.processes import Child, free_ports, kill_leftovers, remove_cgroups, stop_all
from tests.support.clusters import COMMAND_S_MAX, wait_for

MASTER_SECRET, ADMIN_SECRET = "secret-of-the-masters", "secret-of-the-administrator"
CREDENTIALS = f"""
master {MASTER_SECRET} replica
admin {ADMIN_SECRET} agent,framework,operator,keeper
"""


class Daemons(ExitStack):
    """Starts the daemons on entry, and stops them on exit."""

    def __init__(self, directory, masters, **settings):
        super().__init__()
        self.directory = directory
        self.credentials = self.write_private("credentials", CREDENTIALS)
        *self.masters, self.log, self.agent = (f"127.0.0.1:{n}" for n in free_ports(masters + 2))
        shared = ["--credentials", self.credentials]
        shared += [f"--set={key}={value}" for key, value in settings.items()]
        listed = ",".join(self.masters)
        (directory / "secrets").mkdir(mode=0o700)
        commands = {
            f"m{index}": ["master", "--listen", address, "--peers", listed, "--data-dir"]
            for index, address in enumerate(self.masters)
        }
        commands["log"] = ["rlog", "--listen", self.log, "--data-dir"]
        commands["agent"] = [
            *("agent", "--listen", self.agent, "--masters", listed, "--backend", "process"),
            *(f"--set=secrets_dir={directory}/secrets", "--work-dir"),
        ]
        self.children = {
            name: Child(
                name, module, [*flags, str(directory / name), *shared], directory / f"{name}.log"
            )
            for name, (module, *flags) in commands.items()
        }

    def __enter__(self):
        self.callback(remove_cgroups, self.directory / "agent")
        self.callback(kill_leftovers, self.directory)
        self.callback(stop_all, self.children.values())
        try:
            for child in self.children.values():
                child.start()
            self.wait_for_log("agent", "] registered")
            self.wait_for_log("log", " started")
        except BaseException:
            self.close()
            raise
        return self

    def write_private(self, name, text):
        path = self.directory / name
        path.touch(0o600)
        path.write_text(text)
        return str(path)

    def wait_for_log(self, name, text):
        def has_text():
            for child in self.children.values():
                assert not child.has_failed, child.tail()
            return text in self.children[name].log.read_text()

        wait_for(has_text, f"{text!r} in the log of {name}")

    def attempt(self, *arguments, **variables):
        """Run `quorate` with additional environment variables."""
        access = {
            "HOME": str(self.directory),
            "QUORATE_MASTERS": ",".join(self.masters),
            "QUORATE_CREDENTIALS": self.credentials,
        }
        return subprocess.run(
            [sys.executable, "-m", "quorate.cli", *arguments],
            env=os.environ | access | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_S_MAX,
        )

    def quorate(self, *arguments, **variables):
        """Return the output of a `quorate` command that must succeed."""
        result = self.attempt(*arguments, **variables)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout
