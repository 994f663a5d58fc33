"""Verbs of the scripts' language about open roles, and about calls that are made again."""

from master.core.machine import Command
from master.core.offers.transactions import ObserveCluster, TransactLaunches
from protocol.messages.framework import Observe, Transact
from protocol.model.ids import FrameworkId
from tests.scripts.names import Names
from tests.scripts.parsing import Options, parse_placements


class Transacting:
    """Mixed into the script; it hands commands to `submit`."""

    names: Names
    line: str
    calls = 0
    called: Command

    def submit(self, command: Command) -> None:
        raise NotImplementedError

    def next_call(self) -> int:
        """Return the number of another call."""
        self.calls += 1
        return self.calls

    def call(self, command: Command) -> None:
        """Hand over a call that may be made again."""
        self.called = command
        self.submit(command)

    def do_again(self, words: list[str], options: Options) -> None:
        """again: the newest accept, decline or transact, as it was"""
        self.submit(self.called)

    def do_observe(self, words: list[str], options: Options) -> None:
        """observe FRAMEWORK ROLE"""
        self.submit(
            ObserveCluster(FrameworkId(self.names.framework_id(words[0])), Observe(1, words[1]))
        )

    def do_transact(self, words: list[str], options: Options) -> None:
        """transact FRAMEWORK ROLE [all] [again] AGENT[@VERSION] TASK AMOUNTS / …"""
        flags = {"all", "again"} & set(words[2:4])
        rest = self.line.split(maxsplit=3 + len(flags))[-1]
        number, placements = self.next_call(), parse_placements(rest)
        call = Transact(number, words[1], placements, "all" in flags, "again" in flags)
        self.call(TransactLaunches(FrameworkId(self.names.framework_id(words[0])), call))
