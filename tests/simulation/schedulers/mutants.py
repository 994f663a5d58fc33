"""Known faults of the schedulers, put back one at a time to show that the model finds them."""

import contextlib
from dataclasses import dataclass
from typing import Any
from unittest import mock

from master.core.agents import drain
from master.core.reservations import bookings
from master.core.tasks.lifecycle import request_kill
from protocol.messages.values import TaskReason
from schedulers import ends
from schedulers.cron.scheduler import CronScheduler
from schedulers.sdk.replica_sets import ReplicaSets
from schedulers.sdk.room import Room
from schedulers.sdk.updates import UpdatePolicy
from schedulers.services.api import extensions
from tests.simulation.schedulers.trace import Rule, Trace
from tests.simulation.schedulers.world import run_seed


@dataclass(frozen=True, slots=True)
class Mutant:
    """A fault, the rule that it breaks, and the attributes of classes or modules to replace."""

    fault: str
    rule: Rule
    changes: tuple[tuple[object, str, Any], ...]

    def find(self, seeds: range) -> Trace | None:
        """Return the trace of the first seed that finds a violation of this mutant's rule."""
        with contextlib.ExitStack() as stack:
            for change in self.changes:
                stack.enter_context(mock.patch.object(*change))
            for trace in map(run_seed, seeds):
                if trace.violation and trace.violation.rule == self.rule:
                    return trace
        return None


def _kill_as_operator(builder, state, task, reason, *arguments, **options):
    request_kill(builder, state, task, TaskReason.KILLED_BY_OPERATOR, *arguments, **options)


def _first_role(self, job):
    return job.role or self.term.framework.roles[0]


def _stop_all_at_once(self, count, *, has_volumes):
    return 0, count


def _accept(*arguments, **options):
    pass


_REBOOT_FAILS = ends.END_BY_REASON | {TaskReason.AGENT_RESTARTED: ends.TaskEnd.FAILED}

MUTANTS = (
    Mutant(
        "a booking cancels the jobs that it displaces",
        Rule.WORK,
        ((bookings, "request_kill", _kill_as_operator),),
    ),
    Mutant(
        "a reboot uses up a job's retries", Rule.WORK, ((ends, "END_BY_REASON", _REBOOT_FAILS),)
    ),
    Mutant(
        "apply and rollback delete volumes without a confirmation",
        Rule.VOLUME,
        ((extensions, "check_volume_limit", _accept),),
    ),
    Mutant(
        "the role of a scheduled job follows the order of the flags",
        Rule.ROLE,
        ((CronScheduler, "role_of", _first_role),),
    ),
    Mutant(
        "a stuck update replaces lost instances by the new version",
        Rule.MINIMUM,
        ((ReplicaSets, "_count_fallback", lambda *_: 0),),
    ),
    Mutant(
        "a plain drain kills service instances at once",
        Rule.MINIMUM,
        ((drain, "is_replaced_first", lambda *_: False),),
    ),
    Mutant(
        "an update stops old instances before new ones are ready",
        Rule.MINIMUM,
        ((UpdatePolicy, "bounds", _stop_all_at_once),),
    ),
    Mutant(
        "the store accepts growth without limit",
        Rule.ROOM,
        ((Room, "require", _accept), (Room, "admit", _accept)),
    ),
)
