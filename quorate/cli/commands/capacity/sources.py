"""The options that select a history, and the code that opens it. NumPy is imported late."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated

import typer

from protocol.parsing.durations import SECOND_NS, parse_duration_ns
from protocol.parsing.times import parse_time_ns
from protocol.support.flag_values import duration_flag
from protocol.support.flags import Command, with_option_group
from quorate.cli.target import CommandError, MisuseError

if TYPE_CHECKING:
    from observability.capacity.prometheus import Prometheus
    from observability.capacity.series import Series

PANEL = "History"
VARIABLE = "QUORATE_PROMETHEUS"


@dataclass(frozen=True, slots=True)
class Source:
    """A CSV file or a Prometheus server, and the period to read. Empty times are defaults."""

    file: str
    url: str
    since: str
    until: str
    default_since: str
    step_s: float
    cluster: str

    def open_prometheus(self) -> "Prometheus":
        """Return the server's history. Raises: MisuseError."""
        from observability.capacity.prometheus import Prometheus

        end_s = parse_moment("--until", self.until or "now", time.time())
        start_s = self._find_start(self.since or self.default_since, end_s)
        return Prometheus(self.url, start_s, end_s, int(self.step_s), self.cluster)

    def read_file(self) -> "list[Series]":
        """Return the file's series within the period. Raises: MisuseError, HistoryError."""
        from observability.capacity.csv_history import read_csv
        from observability.capacity.series import select_period

        history = read_csv(self.file)
        end_s = max(max(each.end_s, each.times_s[-1] + 1) for each in history)
        end_s = parse_moment("--until", self.until, time.time()) if self.until else end_s
        start_s = self._find_start(self.since, end_s) if self.since else 0
        return select_period(history, start_s, end_s)

    def _find_start(self, since: str, end_s: float) -> float:
        start_s = parse_moment("--since", since, end_s)
        if start_s >= end_s:
            raise MisuseError("--since is not before the end of the period; choose an earlier time")
        return start_s


def parse_moment(flag: str, text: str, reference_s: float) -> float:
    """Parse a time, or a duration before `reference_s`, into Unix seconds."""
    try:
        return reference_s - parse_duration_ns(text) / SECOND_NS
    except ValueError:
        pass
    try:
        return parse_time_ns(text, int(reference_s * SECOND_NS)) / SECOND_NS
    except ValueError as error:
        raise MisuseError(f"{flag}: {error}, or a duration such as 14d") from None


def on_history(default_since: str) -> Callable[[Command], Command]:
    """Return a decorator that adds the options of a history and passes `Source` first."""

    def option(*names: str, metavar: str, text: str, default: str | bool = False) -> object:
        return typer.Option(
            *names, metavar=metavar, help=text, show_default=default, rich_help_panel=PANEL
        )

    def gather(
        prometheus: Annotated[
            str,
            option(
                metavar="URL",
                text="The Prometheus server that scrapes the cluster.",
                default=f"${VARIABLE}",
            ),
        ] = "",
        file: Annotated[
            str,
            option(
                "--input",
                metavar="FILE",
                text="A CSV file with the columns time,name,resource,value, or - for stdin.",
            ),
        ] = "",
        since: Annotated[
            str,
            option(
                metavar="TIME",
                text="The start of the period, as a time or as a duration before its end.",
                default=f"{default_since}, or the whole file",
            ),
        ] = "",
        until: Annotated[
            str,
            option(
                metavar="TIME",
                text="The end of the period, as a time or as a duration before now.",
                default="now, or the end of the file",
            ),
        ] = "",
        step: Annotated[
            float | None,
            typer.Option(
                metavar="DURATION",
                parser=duration_flag(1, 86_400),
                help="The resolution of Prometheus queries, at least two scrape intervals.",
                show_default="1m to 5m",
                rich_help_panel=PANEL,
            ),
        ] = None,
        cluster: Annotated[
            str,
            option(metavar="NAME", text="The `cluster` label, if Prometheus has several clusters."),
        ] = "",
    ) -> Source:
        if file and prometheus:
            raise MisuseError("pass either --input or --prometheus, not both")
        url = "" if file else prometheus or os.environ.get(VARIABLE, "")
        if not file and not url:
            raise MisuseError(
                f"no history is given: pass --prometheus URL (or set {VARIABLE}) or --input FILE"
            )
        return Source(file, url, since, until, default_since, step or 0, cluster)

    return with_option_group(gather)


@contextmanager
def reporting_history_errors() -> Iterator[None]:
    """Convert the errors of a history to errors of the command."""
    from observability.capacity.series import HistoryError

    try:
        yield
    except HistoryError as error:
        raise CommandError(str(error)) from None
