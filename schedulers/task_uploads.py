"""Send the local files of a command to the masters. Import this only if there are such files."""

import asyncio
from collections.abc import Sequence

from protocol.messages.values import TaskDescription
from protocol.model.task_files import validate_files
from protocol.transport.operator_client import OperatorClient
from schedulers.identity import Framework
from schedulers.sdk.task_fields import File, TaskFields
from schedulers.sdk.template import add_fields
from schedulers.task_io.queries import identify_reader
from schedulers.task_options import Upload
from schedulers.uploads import upload


def send_files(framework: Framework, uploads: Sequence[Upload]) -> list[File]:
    """Return the files for tasks in the framework's role. Raises: ValueError, QuorateError."""

    async def send() -> list[File]:
        client = await OperatorClient.connect(framework.addresses, identify_reader(framework))
        try:
            role = framework.roles[0]
            return [await upload(client, role, each.source, each.path) for each in uploads]
        finally:
            await client.close()

    return asyncio.run(send())


def add_uploads(
    task: TaskDescription, framework: Framework, uploads: Sequence[Upload]
) -> TaskDescription:
    """Send the files, and return the task with them. Raises: ValueError, QuorateError."""
    sent = add_fields(task, TaskFields(files=tuple(send_files(framework, uploads))))
    if problem := validate_files(sent.container):
        raise ValueError(problem)
    return sent
