"""Run a task's health check, and decide when the task is healthy and when it has failed."""

import http.client
import math
import os
import signal
import time
from contextlib import closing
from pathlib import Path

from schedulers.aurora.executor.logs import note
from schedulers.aurora.executor.plan import READY_FILE, HealthCheck, HttpChecker
from schedulers.aurora.executor.processes import signal_group, spawn_shell

SNOOZE_FILE = ".healthchecksnooze"
BODY_BYTES_MAX = 64 << 10
POLL_S = 0.02


class Thresholds:
    """Counts the results of a health check."""

    def __init__(self, check: HealthCheck) -> None:
        self.is_healthy = False  # The check has had enough consecutive successes once.
        self._check = check
        self._free_attempts = math.ceil(check.initial_interval_secs / check.interval_secs)
        self._attempts = self._successes = self._failures = 0

    def record(self, *, is_success: bool) -> bool:
        """Count a result, and return whether the task has failed."""
        check = self._check
        self._attempts += 1
        self._successes = self._successes + 1 if is_success else 0
        is_counted = self._attempts > self._free_attempts
        self._failures = 0 if is_success else self._failures + is_counted
        self.is_healthy |= self._successes >= check.min_consecutive_successes
        attempts_max = (
            self._free_attempts + check.max_consecutive_failures + check.min_consecutive_successes
        )
        is_late = not self.is_healthy and self._attempts >= attempts_max
        return is_late or self._failures > check.max_consecutive_failures


class HealthMonitor:
    """Probes the task at the check's interval. A probe blocks for at most its timeout."""

    def __init__(self, check: HealthCheck, port: int) -> None:
        self.due_at = time.monotonic()
        self._check, self._port, self._thresholds = check, port, Thresholds(check)

    def poll(self) -> str:
        """Probe the task if that is due. Return the reason if the task has failed, or else ""."""
        if time.monotonic() < self.due_at:
            return ""
        problem = "" if os.path.exists(SNOOZE_FILE) else self._probe()
        self.due_at = time.monotonic() + self._check.interval_secs
        was_healthy = self._thresholds.is_healthy
        if self._thresholds.record(is_success=not problem):
            return f"the health check failed: {problem or 'it had too few consecutive successes'}"
        if problem:
            note(f"a health check did not pass: {problem}")
        if self._thresholds.is_healthy and not was_healthy:
            note("the task is healthy")
            Path(READY_FILE).touch()
        return ""

    def _probe(self) -> str:
        checker, timeout_s = self._check.health_checker, self._check.timeout_secs
        try:
            if checker.shell is not None:
                return _probe_shell(checker.shell.shell_command, timeout_s)
            return _probe_http(checker.http, self._port, timeout_s)
        except (OSError, http.client.HTTPException) as error:
            return str(error) or type(error).__name__


def send_request(method: str, port: int, path: str, timeout_s: float) -> tuple[int, str]:
    """Return the status and the body of a response on loopback. Raises: OSError, HTTPException."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout_s)) as connection:
        connection.request(method, path)
        with closing(connection.getresponse()) as response:
            return response.status, response.read(BODY_BYTES_MAX).decode(errors="replace")


def _probe_http(checker: HttpChecker, port: int, timeout_s: float) -> str:
    status, body = send_request("GET", port, checker.endpoint, timeout_s)
    code, text = checker.expected_response_code, checker.expected_response
    if status != code if code else status >= 400:
        return f"{checker.endpoint} responded with status {status}"
    if text and body.strip().lower() != text.strip().lower():
        return f"{checker.endpoint} responded with {body[:80]!r} instead of {text!r}"
    return ""


def _probe_shell(command: str, timeout_s: float) -> str:
    with open(os.devnull, "wb") as discarded:
        pid = spawn_shell(command, [discarded.fileno()] * 2)
    deadline = time.monotonic() + timeout_s
    while not (ended := os.waitpid(pid, os.WNOHANG))[0]:
        if time.monotonic() > deadline:
            signal_group(pid, signal.SIGKILL)
            return f"the command did not end within {timeout_s:g} s"
        time.sleep(POLL_S)
    code = os.waitstatus_to_exitcode(ended[1])
    return f"the command exited with code {code}" if code else ""
