"""Find a scheduler's HTTP address through the masters."""

from protocol.messages.operator import ListFrameworks
from quorate.cli.client import fetch_list, run
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, Target

ADDRESS_LABEL = "quorate.http"  # as in schedulers.sdk.replica, which is slow to import


def find_scheduler(scheduler: SchedulerTarget, target: Target) -> str:
    """Return the URL that the scheduler's latest leader has published. Raises: CommandError."""
    found = [
        (view, label.value)
        for view in run(fetch_list(target, ListFrameworks()))
        for label in view.labels
        if view.name == scheduler.name and label.name == ADDRESS_LABEL
    ]
    if not found:
        raise CommandError(
            f"no scheduler named {scheduler.name} is registered; start one with "
            f"`quorate {scheduler.group} serve`, or pass --scheduler NAME or --url URL"
        )
    # Any principal can register this name, and the address will receive the user's secret.
    if len(principals := sorted({view.principal for view, _ in found})) > 1:
        raise CommandError(
            f"the principals {', '.join(principals)} each run a scheduler named {scheduler.name}; "
            "choose one with --url URL"
        )
    _, address = max(found, key=lambda each: (each[0].state == "connected", each[0].subscribed_ns))
    return f"http://{address}"
