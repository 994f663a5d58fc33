"""Finds the values of a task's secrets: with the masters, or else in the agent's `secrets_dir`."""

import asyncio
import os
import shlex
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TypeAlias

from agent.config import AgentConfig
from agent.tasks.provisioner import PendingLaunch
from protocol.messages.agent import FetchSecret, SecretFetched
from protocol.model.task_files import secret_names_of

FILE_BYTES_MAX = 1 << 20

AskMasters: TypeAlias = Callable[[FetchSecret, Callable[[], bool]], Awaitable[SecretFetched | None]]


class SecretSources:
    """The owner sets `ask_masters` to `SecretClient.fetch` before the first launch."""

    ask_masters: AskMasters

    def __init__(self, config: AgentConfig) -> None:
        self._directory = config.secrets_dir
        self._timeout_s = config.fetch_timeout_s

    async def read(self, start: PendingLaunch) -> dict[str, bytes]:
        """Return the value of every secret that the launch uses, by name.

        Raises: ValueError, with the remedy; OSError.
        """
        launch, loop = start.launch, asyncio.get_running_loop()
        deadline_s = loop.time() + self._timeout_s
        values = {}
        for name in secret_names_of(launch.description.container):
            request = FetchSecret(
                launch.launch, name, launch.framework_id, launch.description.task_id
            )
            found = await self.ask_masters(
                request, lambda: start.is_active and loop.time() < deadline_s
            )
            if found is None:
                text = f"no leading master answered within {self._timeout_s:g} s"
                raise ValueError(f"cannot fetch secret {name}: {text}; see `quorate master list`")
            if found.error:
                raise ValueError(f"cannot fetch secret {name}: {found.error}")
            if found.is_missing:
                values[name] = await loop.run_in_executor(None, self._read_file, launch.role, name)
            else:
                values[name] = found.value
        return values

    def _read_file(self, role: str, name: str) -> bytes:
        """Read the secret of a role, or else of its nearest ancestor that has one."""
        parts = role.split("/")
        # The slashes of a name must not lead into the directory of another role.
        file_name = name.replace("/", "%2F")
        for depth in range(len(parts), -1, -1) if self._directory else ():
            path = Path(self._directory, *parts[:depth], file_name)
            if os.path.isfile(path):
                with path.open("rb") as file:
                    content = file.read(FILE_BYTES_MAX + 1)
                if len(content) > FILE_BYTES_MAX:
                    raise ValueError(f"secret {name} has more than {FILE_BYTES_MAX} bytes")
                return content
        remedy = f"set it with `quorate secret set {name} --role {shlex.quote(role)}`"
        remedy += ", or add it to this agent's secrets_dir" if self._directory else ""
        raise ValueError(f"there is no secret {name} for role {role}; {remedy}")
