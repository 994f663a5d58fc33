"""Combines an image's defaults with a task's settings into the container spec."""

import os
import stat
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from agent.containerizer.interface import ContainerSpec
from agent.containerizer.linux.passwd import FILE_BYTES_MAX, Account, find_image_account
from agent.containerizer.runtime_dir import StepError
from agent.fetcher.extract.archive import Owner
from agent.images.high_ids import find_high_ids
from agent.images.layers import LayerTree
from agent.images.manifests import Runtime
from agent.images.merged import MergedLayers
from agent.images.store import Image, ImageStore
from protocol.messages.values import TaskDescription


@dataclass(frozen=True, slots=True)
class PreparedImage:
    """An image that is prepared for one container.

    `layers` has the topmost layer first, `changes` is the writable directory, and `user` is the
    user's name inside the image.
    """

    layers: tuple[str, ...]
    changes: str
    runtime: Runtime
    user: str
    account: Account
    high_ids: tuple[int, ...]


def prepare_image(
    store: ImageStore, image: Image, directory: Path, task_user: str, default: Owner
) -> PreparedImage:
    """Resolve the layer paths and the user: the task's user, else the image's, else `default`.

    Raises: ValueError if the user does not exist in the image.
    """
    usual = "" if default is None else f"{default[0]}:{default[1]}"
    # Overlayfs refuses a repeated layer. Its topmost occurrence hides all lower ones.
    layers = tuple(str(store.layers / name) for name in dict.fromkeys(reversed(image.layers)))
    user = task_user or image.runtime.user or usual
    try:
        account = find_image_account(user, lambda path: read_in(layers, path))
    except StepError as error:
        raise ValueError(error.text) from None
    databases = b"\n".join(read_in(layers, path) for path in ("/etc/passwd", "/etc/group"))
    high_ids = find_high_ids(account, databases, layers)
    return PreparedImage(layers, str(directory), image.runtime, user, account, high_ids)


def apply_image(
    spec: ContainerSpec, image: PreparedImage, description: TaskDescription
) -> ContainerSpec:
    """Add the image's layers, user, entrypoint and environment. The task's variables win.

    Raises: ValueError if neither the task nor the image has a command.
    """
    named = {variable.name for variable in description.environment}
    login = image.account.name or (str(image.account.uid) if image.account.uid else "root")
    usual = {"HOME": image.account.home, "USER": login, "LOGNAME": login}
    usual |= dict(each.partition("=")[::2] for each in image.runtime.env or () if "=" in each)
    variables = dict(spec.environment)
    variables |= {name: value for name, value in usual.items() if name and name not in named}
    ignores = description.container.image.ignores_entrypoint
    entrypoint = () if ignores else image.runtime.entrypoint or ()
    argv = (*entrypoint, *(description.command or image.runtime.cmd or ()))
    if not argv:
        raise ValueError("neither the task nor its image specifies a command")
    directory = image.runtime.working_dir
    return replace(
        spec,
        argv=argv,
        environment=tuple(sorted(variables.items())),
        user=image.user,
        layers=image.layers,
        high_ids=image.high_ids,
        changes=image.changes,
        working_directory=directory and os.path.join("/", directory),
    )


def read_in(layers: Sequence[str], path: str) -> bytes:
    """Read a file as the container sees it. Return b"" if it is missing or not a regular file."""
    merged = MergedLayers(layers)
    try:
        parts = merged.resolve(path)
        if not stat.S_ISREG(os.lstat(merged.find(parts)).st_mode):
            return b""
        tree = LayerTree(merged.find_layer(parts))  # A `dir:` image can change at any time.
        try:
            with open(tree.open("/".join(parts), os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
                return file.read(FILE_BYTES_MAX)
        finally:
            tree.close()
    except OSError:
        return b""
