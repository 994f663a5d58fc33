"""The record of one seed: its actions, its counters and its first violation."""

from collections import Counter
from enum import StrEnum


class Rule(StrEnum):
    """The properties that the model checks."""

    EXIT = "no scheduler exits or reports an internal error"
    WORK = "no acknowledged work is lost"
    VOLUME = "no volume is deleted unasked"
    ROLE = "no workload changes its role"
    MINIMUM = "no scheduler takes a service below its minimum"
    ROOM = "a store refuses growth, and always allows deletion"


class Violation(Exception):
    """The cluster broke a rule."""

    def __init__(self, rule: Rule, detail: str) -> None:
        super().__init__(f"{rule}: {detail}")
        self.rule = rule


class Trace:
    """Two runs of one seed have equal lines and counters."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.lines: list[str] = []
        self.counts: Counter[str] = Counter()
        self.violation: Violation | None = None
        self.elapsed_s = lambda: 0.0

    def note(self, text: str) -> None:
        self.lines.append(f"{self.elapsed_s():8.3f}  {text}")

    def report(self, rule: Rule, detail: str) -> None:
        """Record a violation without raising it, because the loop swallows a callback's errors."""
        if self.violation is None:
            self.violation = Violation(rule, detail)
            self.note(f"VIOLATION: {self.violation}")

    def require(self, condition: object, rule: Rule, detail: str) -> None:
        """Raises: Violation unless the condition holds."""
        if not condition:
            self.report(rule, detail)
        self.raise_violation()

    def raise_violation(self) -> None:
        if self.violation is not None:
            raise self.violation

    def describe(self) -> str:
        """Return the actions, the result, and the command that repeats the seed."""
        result = f"seed {self.seed}: {self.violation or 'passed'}"
        command = f"repeat it with: python -m tests.simulation.schedulers {self.seed} 1 --trace"
        return "\n".join([*self.lines, result, command])
