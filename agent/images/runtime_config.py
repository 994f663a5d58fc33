"""Combines an image's defaults with a task's settings into the container spec."""

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from agent.containerizer.interface import ContainerSpec
from agent.containerizer.linux.passwd import FILE_BYTES_MAX, Account, find_image_account
from agent.containerizer.runtime_dir import StepError
from agent.fetcher.extract.archive import Owner
from agent.images.layers import LayerTree
from agent.images.manifests import Runtime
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


def prepare_image(
    store: ImageStore, image: Image, directory: Path, task_user: str, default: Owner
) -> PreparedImage:
    """Resolve the layer paths and the user: the task's user, else the image's, else `default`.

    Raises: ValueError if the user does not exist in the image.
    """
    usual = "" if default is None else f"{default[0]}:{default[1]}"
    layers = tuple(str(store.layers / name) for name in reversed(image.layers))
    user = task_user or image.runtime.user or usual
    try:
        account = find_image_account(user, lambda path: read_in(layers, path))
    except StepError as error:
        raise ValueError(error.text) from None
    return PreparedImage(layers, str(directory), image.runtime, user, account)


def apply_image(
    spec: ContainerSpec, image: PreparedImage, description: TaskDescription
) -> ContainerSpec:
    """Add the image's layers, user, entrypoint and environment. The task's variables win.

    Raises: ValueError if neither the task nor the image has a command.
    """
    named = {variable.name for variable in description.environment}
    usual = {"HOME": image.account.home}
    usual |= dict(each.partition("=")[::2] for each in image.runtime.env or ())
    variables = dict(spec.environment)
    variables |= {name: value for name, value in usual.items() if name and name not in named}
    ignores = description.container.image.ignores_entrypoint
    entrypoint = () if ignores else image.runtime.entrypoint or ()
    argv = (*entrypoint, *(description.command or image.runtime.cmd or ()))
    if not argv:
        raise ValueError("neither the task nor its image specifies a command")
    return replace(
        spec,
        argv=argv,
        environment=tuple(sorted(variables.items())),
        user=image.user,
        layers=image.layers,
        changes=image.changes,
        working_directory=image.runtime.working_dir,
    )


def read_in(layers: Sequence[str], path: str) -> bytes:
    """Read a file from the topmost layer that has it. Return b"" if no layer does."""
    for layer in layers:
        tree = LayerTree(layer)
        try:
            with open(tree.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
                return file.read(FILE_BYTES_MAX)
        except OSError:
            continue
        finally:
            tree.close()
    return b""
