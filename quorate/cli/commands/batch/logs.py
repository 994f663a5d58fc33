"""Implementation of `quorate batch logs`, which finds the task of an attempt."""

import time

from protocol.support.text import escape
from quorate.cli.commands.batch.listings import ENDED, Json, get_job, is_whole_array
from quorate.cli.commands.frameworks.client import SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.commands.task.logs import LogOptions, print_log
from quorate.cli.target import CommandError, MisuseError

POLL_S = 0.5


def print_job_log(
    scheduler: SchedulerTarget, job_id: str, number: int | None, options: LogOptions
) -> None:
    """Print the output of the attempt with this number, or of the last. Raises: CommandError."""
    client = SchedulerClient(scheduler)
    while True:
        job = get_job(client, job_id)
        if is_whole_array(job):
            raise MisuseError(
                f"job {job['id']} is an array with the indexes {job['array']}; name one element "
                f"as {job['id']}.INDEX"
            )
        attempts = [
            each for each in job["elements"][0]["attempts"] if each["outcome"] != "starting"
        ]
        chosen = [each for each in attempts if number in (None, each["number"])]
        if chosen:
            _print_attempt(client, job_id, chosen[-1], options)
            return
        is_past = attempts and (number or 0) < attempts[-1]["number"]
        if options.is_followed and job["state"] not in ENDED and not is_past:
            time.sleep(POLL_S)
        elif attempts:
            known = ", ".join(str(each["number"]) for each in attempts)
            raise CommandError(
                f"job {job_id} has no attempt {number} on record; use one of {known}"
            )
        elif job["state"] in ENDED:
            raise CommandError(
                f"job {job_id} has no attempt on record; its state is {job['state']}"
            )
        else:
            raise CommandError(f"job {job_id} has not started; --follow waits for its output")


def _print_attempt(
    client: SchedulerClient, job_id: str, attempt: Json, options: LogOptions
) -> None:
    try:
        print_log(client.target, attempt["taskId"], options)
    except CommandError as error:
        if not attempt["endedAt"] or not str(error).startswith("no task "):
            raise
        raise CommandError(
            f"the masters no longer list the task {attempt['taskId']} of job {job_id}; its output "
            f"may still be in its sandbox on {escape(attempt['hostname'])}"
        ) from None
