"""Warn when a new instance gets empty volumes although its earlier ones survived a restore."""

from collections.abc import Collection

import typer

from protocol.messages.operator import ListVolumes, VolumeView
from protocol.support.text import escape
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, find_target

NAMED_MAX = 20


def warn_of_surviving_volumes(scheduler: SchedulerTarget, instances: Collection[str]) -> None:
    """Name the volumes of these new instances that the masters adopted from their agents.

    The masters adopt a volume whose creation is missing from their log. The scheduler's record of
    it is lost too, so only the volume's id shows the instance that it belonged to.
    """
    if not instances or (scheduler.url and not scheduler.masters):  # The masters are not known.
        return
    from master.core.reservations.tree import ADOPTED
    from quorate.cli.client import fetch_list, run

    try:
        target = find_target(scheduler.masters, scheduler.credentials, scheduler.is_insecure)
        views: list[VolumeView] = run(fetch_list(target, ListVolumes()))
    except CommandError as error:
        _warn(f"cannot check for volumes that survived a restore: {error}")
        return
    if not (adopted := [each for each in views if each.volume.reservation.startswith(ADOPTED)]):
        return
    from schedulers.sdk.launching import stem_of, stem_of_volume

    owners = {stem_of(name): name for name in instances}
    found = [each for each in adopted if stem_of_volume(each.volume.id) in owners]
    for each in found[:NAMED_MAX]:
        _warn(
            f"{owners[stem_of_volume(each.volume.id)]} gets a new, empty volume, but its earlier "
            f"volume {each.volume.id} still exists on {each.hostname} ({each.agent_id}); copy the "
            "data from there, or delete it with `quorate volume destroy`"
        )
    if len(found) > NAMED_MAX:
        _warn(f"`quorate volume list` shows {len(found) - NAMED_MAX} more such volumes")


def _warn(text: str) -> None:
    typer.echo(escape(f"quorate: warning: {text}"), err=True)
