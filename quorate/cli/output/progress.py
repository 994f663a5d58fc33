"""A progress bar on stderr for long operations, shown only on a terminal."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn

Advance = Callable[[int], None]
# The total number of redraws is limited, because drawing can cost more than the work.
UPDATES = 200


@contextmanager
def progress(subject: str, first: int, last: int) -> Iterator[Advance]:
    """Show a bar for items `first` to `last`. Yield a function that takes the current item."""
    console = Console(stderr=True)
    columns = (TextColumn(subject), BarColumn(), MofNCompleteColumn(), TimeRemainingColumn())
    total = max(0, last - first + 1)
    step = max(1, total // UPDATES)
    with Progress(
        *columns, console=console, transient=True, disable=not console.is_terminal
    ) as bar:
        task = bar.add_task(subject, total=total)

        def advance(done: int) -> None:
            if (done - first + 1) % step == 0:
                bar.update(task, completed=done - first + 1)

        yield advance
