"""The fields that the definitions of all kinds of workload share, as users write them.

Definitions are stored, so a field is never renamed and a new field has a default.
"""

from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

LIST_MAX = 64

Text = Annotated[str, Meta(max_length=512)]
Texts = Annotated[tuple[Text, ...], Meta(max_length=LIST_MAX)]


class Fields(
    msgspec.Struct, frozen=True, omit_defaults=True, rename="camel", forbid_unknown_fields=True
):
    """Base class of the shared parts of a definition."""


class SecretValue(Fields, frozen=True):
    """The value of a variable that comes from a secret: `{secret: NAME}`."""

    secret: Text
    # `quorate apply` fills it in, so that a changed secret restarts the instances.
    secret_version: Annotated[int, Meta(ge=0)] = 0


class File(Fields, frozen=True):
    """A file of a task. The command line replaces a local `source` by `content` or `digest`."""

    path: Text  # In the sandbox, or if absolute in the task's file system.
    content: str = ""
    secret: Text = ""
    secret_version: Annotated[int, Meta(ge=0)] = 0  # As in `SecretValue`.
    digest: Text = ""  # Of content that the masters store.
    is_archive: bool = False  # The stored content is a folder.
    mode: Annotated[str, Meta(pattern=r"^(0?[0-7]{3})?$")] = ""  # In octal, such as "0755".


class Limits(Fields, frozen=True):
    """The CPUs and the MiB of memory that a task may use above its request. 0: the request."""

    cpus: Annotated[float, Meta(ge=0, le=1_000_000)] = 0
    mem: Annotated[float, Meta(ge=0, le=1 << 30)] = 0


Files = Annotated[tuple[File, ...], Meta(max_length=LIST_MAX)]


class TaskFields(Fields, frozen=True, kw_only=True):
    """Base class of a definition. It adds the fields that no other system's format has."""

    limits: Limits | None = None
    secrets: Texts = ()  # Each appears as the file secrets/NAME in the sandbox.
    files: Files = ()
    host_paths: Texts = ()  # Each is HOST_PATH[:PATH][:ro].
    devices: Texts = ()


class OptionalTaskFields(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Base class of a definition that is stored with its defaults.

    These fields are left out while they are unset, so that older replicas can read the definition.
    """

    files: Files | UnsetType = UNSET
    host_paths: Texts | UnsetType = msgspec.field(default=UNSET, name="hostPaths")
    devices: Texts | UnsetType = UNSET

    def to_task_fields(self, secrets: Texts | UnsetType, limits: Limits | None) -> TaskFields:
        """Return these fields with the two that each format stores in its own way."""
        return TaskFields(
            limits=limits,
            secrets=secrets or (),
            files=self.files or (),
            host_paths=self.host_paths or (),
            devices=self.devices or (),
        )
