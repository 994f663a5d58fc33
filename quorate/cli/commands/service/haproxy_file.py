"""Keep HAProxy's configuration current, without the listeners that would stop HAProxy."""

import contextlib
import ipaddress
import os
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from quorate.cli.target import CommandError, MisuseError
from schedulers.services.discovery.haproxy import listeners_of, ports_in, render_config
from schedulers.services.discovery.host_ports import find_unusable
from schedulers.services.discovery.records import Endpoint, Listing

RELOAD_S_MAX = 30.0
SPLITS_MAX = 12  # in one search, with two reloads each. They find one listener among 4,000.
REFUSED_S = 60.0  # A listener that made the reload fail is tried again after this time.

Listeners = Mapping[int, Endpoint]  # by service port


@dataclass(slots=True)
class HaproxyFile:
    """A configuration file, and the command that makes HAProxy read it."""

    path: Path
    bind: str
    reload: str
    checks_ports: bool = True
    loaded: str | None = None  # The content of HAProxy's last reload.
    _is_written: bool = False  # Whether the file still has that content.
    _refused: dict[tuple[str, int], float] = field(default_factory=dict)  # times by app and port

    @classmethod
    def from_flags(
        cls, path: str, bind: str, reload: str, *, checks_ports: bool = True
    ) -> "HaproxyFile | None":
        """Return None without a path. Raises: MisuseError."""
        if reload and not path:
            raise MisuseError("--haproxy-reload needs --haproxy-config FILE")
        try:
            address = str(ipaddress.ip_address(bind))
        except ValueError:
            raise MisuseError(f"--haproxy-bind {bind}: expected an IP address") from None
        return cls(Path(path), address, reload, checks_ports) if path else None

    def update(self, listing: Listing) -> list[str]:
        """Replace the file and reload if it changes, and describe the listeners that it lacks.

        Raises: CommandError, OSError.
        """
        wanted, configured = listeners_of(listing.endpoints), self._configured_ports()
        reasons = find_unusable(self.bind, wanted, configured) if self.checks_ports else {}
        since = time.monotonic() - REFUSED_S
        self._refused = {key: at for key, at in self._refused.items() if at > since}
        usable = {
            port: each
            for port, each in wanted.items()
            if port not in reasons and (each.service, port) not in self._refused
        }
        try:
            self._load(usable)
        except CommandError:
            if not self._search(usable, configured):
                self._write(render_config(usable.values(), self.bind))  # Undo the last trial.
                raise
        for port, each in wanted.items():
            if (each.service, port) in self._refused:
                reasons.setdefault(port, "--haproxy-reload fails with it; see HAProxy's log")
        return [
            f"HAProxy does not serve {wanted[port].service} at port {port}: {reason}"
            for port, reason in reasons.items()
        ]

    def _configured_ports(self) -> set[int]:
        if self.loaded is None:
            with contextlib.suppress(OSError):
                return ports_in(self.path.read_text(encoding="utf-8", errors="replace"))
        return ports_in(self.loaded or "")

    def _search(self, listeners: Listeners, configured: set[int]) -> bool:
        """Load the listeners that HAProxy accepts, by halving those that it may have refused.

        Return False if no reload succeeds, which suggests that the command itself is at fault.
        """
        accepted = {port: each for port, each in listeners.items() if port in configured}
        added = [port for port in listeners if port not in configured]
        if not added or (accepted and not self._try(accepted)):
            if self.loaded is not None:
                return False  # HAProxy serves these listeners, and must not lose any in a trial.
            accepted, added = {}, list(listeners)  # The file from before our start may be at fault.
        parts = [added]  # Each of them makes the reload fail.
        for _ in range(SPLITS_MAX):
            if not (part := next((each for each in parts[::-1] if len(each) > 1), None)):
                break
            parts.remove(part)
            for half in (part[: len(part) // 2], part[len(part) // 2 :]):
                trial = accepted | {port: listeners[port] for port in half}
                if self._try(trial):
                    accepted = trial
                else:
                    parts.append(half)
        if not accepted:
            return False
        refused = (each[0] for each in parts if len(each) == 1)  # The next update splits the rest.
        self._refused |= {(listeners[port].service, port): time.monotonic() for port in refused}
        self._load({port: each for port, each in listeners.items() if port in accepted})
        return True

    def _try(self, listeners: Listeners) -> bool:
        try:
            self._load(listeners)
        except CommandError:
            return False
        return True

    def _load(self, listeners: Listeners) -> None:
        content = render_config(listeners.values(), self.bind)
        if content == self.loaded and self._is_written:
            return
        self._is_written = False
        self._write(content)
        if self.reload:
            try:
                # The command is the operator's own, and contains nothing from the cluster.
                subprocess.run(self.reload, shell=True, check=True, timeout=RELOAD_S_MAX)  # noqa: S602
            except subprocess.SubprocessError as error:
                raise CommandError(f"--haproxy-reload failed: {error}") from None
        self.loaded, self._is_written = content, True

    def _write(self, content: str) -> None:
        temporary = self.path.with_name(f".{self.path.name}.{os.getpid()}")
        try:
            temporary.write_text(content, encoding="utf-8")
            temporary.replace(self.path)
        except OSError as error:
            temporary.unlink(missing_ok=True)
            raise OSError(error.errno, error.strerror, str(self.path)) from None
