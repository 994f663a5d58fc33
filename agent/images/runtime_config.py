"""Running: how a task is begun in an image, as the image and the task want it."""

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
class Room:
    """An image made ready for one container; `layers`: the topmost first, `user` as it is known
    there, `changes`: where the container writes."""

    layers: tuple[str, ...]
    changes: str
    runtime: Runtime
    user: str
    account: Account


def make_room(
    store: ImageStore, image: Image, directory: Path, task_user: str, default: Owner
) -> Room:
    """Say who and where the task is: the user it names, else the image's, else the default.

    Raises: ValueError for a user that the image does not know.
    """
    usual = "" if default is None else f"{default[0]}:{default[1]}"
    layers = tuple(str(store.layers / name) for name in reversed(image.layers))
    user = task_user or image.runtime.user or usual
    try:
        account = find_image_account(user, lambda path: read_in(layers, path))
    except StepError as error:
        raise ValueError(error.text) from None
    return Room(layers, str(directory), image.runtime, user, account)


def move_in(spec: ContainerSpec, room: Room, description: TaskDescription) -> ContainerSpec:
    """The same container, but in the image: its variables below the task's, its entry point first.

    Raises: ValueError when neither names a command.
    """
    named = {variable.name for variable in description.environment}
    usual = {"HOME": room.account.home}
    usual |= dict(each.partition("=")[::2] for each in room.runtime.env or ())
    variables = dict(spec.environment)
    variables |= {name: value for name, value in usual.items() if name and name not in named}
    ignores = description.container.image.ignores_entrypoint
    entrypoint = () if ignores else room.runtime.entrypoint or ()
    argv = (*entrypoint, *(description.command or room.runtime.cmd or ()))
    if not argv:
        raise ValueError("neither the task nor its image names a command")
    return replace(
        spec,
        argv=argv,
        environment=tuple(sorted(variables.items())),
        user=room.user,
        layers=room.layers,
        changes=room.changes,
        working_directory=room.runtime.working_dir,
    )


def read_in(layers: Sequence[str], path: str) -> bytes:
    """What is in the uppermost file of this name, nothing where there is none."""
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
