"""Add the uploads and the local script of a command line to the task of `quorate run`."""

import os
from collections.abc import Callable
from dataclasses import replace

from protocol.messages.values import TaskDescription
from schedulers.identity import Framework
from schedulers.local_scripts import TaskLayout, rewrite_command, rewrite_shell_command
from schedulers.run.errors import JobError
from schedulers.run.job import Job, JobOptions, Member, make_member
from schedulers.task_options import parse_upload

SHARED_DIRECTORIES = ("group", "secrets")  # The agent may create these in a sandbox.


def make_member_with_files(options: JobOptions, find_framework: Callable[[], Framework]) -> Member:
    """Return the task that the options describe, after sending its local files.

    Raises: JobError, ValueError, QuorateError.
    """
    member = make_member(options)
    task = member.description
    layout = layout_of(task, options)
    if options.is_shell:
        text, program = rewrite_shell_command(task.command[-1], layout)
        command = (*task.command[:-1], text)
    else:
        command, program = rewrite_command(task.command, layout)
    if program and layout.has_image:
        image = replace(task.container.image, ignores_entrypoint=True)
        task = replace(task, container=replace(task.container, image=image))
    task = replace(task, command=command)
    if uploads := [*layout.uploads, *([program.upload] if program and program.upload else ())]:
        from schedulers.task_uploads import add_uploads  # It would slow the start of other jobs.

        try:
            task = add_uploads(task, find_framework(), uploads)
        except ValueError as error:
            raise JobError(str(error)) from None
    return replace(member, description=task)


def advise_upload(job: Job, word: str) -> str:
    """Return advice for a job whose program was not found, if it is an unsent local file."""
    task = next(iter(job.members.values())).description
    if task.command[:1] != (word,) or task.container.files or "/" not in word:
        return ""
    return f"to run this host's {word}, add --upload {word}" if os.path.isfile(word) else ""


def layout_of(task: TaskDescription, options: JobOptions) -> TaskLayout:
    """Return the sources of a task's files. `task` must have been made from `options`."""
    container = task.container
    mounts = [*SHARED_DIRECTORIES, *(each.path for each in task.volumes)]
    mounts += (each.path for each in container.isolation.host_paths)
    mounts += (each.path for each in container.files)
    return TaskLayout(
        uploads=[parse_upload(each) for each in options.uploads],
        mounts=mounts,
        has_image=bool(container.image.name),
        has_uris=bool(task.uris),
    )
