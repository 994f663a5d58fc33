"""`quorate log recover`: continue with one master after the permanent loss of a quorum."""

import sys
from typing import Annotated

import typer

Directory = Annotated[
    str,
    typer.Option(
        "--data-dir",
        metavar="DIR",
        help="Data directory of the surviving master, which must be stopped.",
    ),
]


def recover_log(
    data_dir: Directory,
    voters: Annotated[
        str,
        typer.Option(
            metavar="ADDRESS",
            help="Address of the surviving master, which becomes the only voter. Without this "
            "option, the command only inspects the directory.",
        ),
    ] = "",
    i_know_that_data_may_be_lost: Annotated[
        bool,
        typer.Option(
            "--i-know-that-data-may-be-lost",
            help="Confirm that committed entries may be lost. Required with --voters.",
        ),
    ] = False,
) -> None:
    """Continue with one master after a majority of the masters is permanently lost.

    Entries that only the lost masters held are lost. Afterwards, add new masters
    with `quorate master add`.
    """
    from quorate.cli.client import now_ns
    from quorate.cli.target import MisuseError
    from rlog.admin.recovery import DirectorySummary, inspect, recover

    def show(held: DirectorySummary) -> None:
        known = held.configuration
        learners = f", learners {', '.join(known.learners)}" if known.learners else ""
        sys.stdout.write(
            f"{data_dir}: the log of {held.name} in cluster {held.cluster!r}, id "
            f"{held.cluster_id or 'unknown'}\n"
            f"  last entry {held.last} of term {held.last_term}, committed {held.committed}, "
            f"snapshot {held.snapshot}, term {held.term}\n"
            f"  voters {', '.join(known.voters)}{learners}\n"
        )
        if held.is_amnesiac:
            sys.stdout.write(
                "  this master was still recovering its log: another directory holds more entries\n"
            )

    held = inspect(data_dir)
    show(held)
    sure = f"--voters {held.name} --i-know-that-data-may-be-lost"
    if not voters and not i_know_that_data_may_be_lost:
        sys.stdout.write(
            "nothing was changed. If a majority of the voters is permanently lost, choose the "
            "surviving directory whose last entry has the highest term, then the highest index, "
            f"and pass {sure}\n"
        )
        return
    if voters and voters != held.name:
        raise MisuseError(
            f"--voters {voters}: the only initial voter must be {held.name}, which owns this "
            "directory; "
            "start the others with empty directories and --join, and add them"
        )
    if not voters or not i_know_that_data_may_be_lost:
        raise MisuseError(f"nothing was changed: recovery requires {sure}")
    show(recover(data_dir, now_ns()))
    sys.stdout.write(
        f"recovered: start {held.name} as before, then new masters with empty directories and "
        f"--join {held.name}, and add them; never start the lost ones with their old directories\n"
    )
