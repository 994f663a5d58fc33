"""Gives a task the files of its description, with the task's user as their owner.

A file with a relative path is a copy in the sandbox or, for a secret, a link into a tmpfs. A file
with an absolute path is a read-only mount, which the containerizer creates.
"""

import os
import shutil
import stat
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from agent.containerizer.interface import ContainerSpec
from agent.disk.walk import remove_tree
from agent.fetcher.extract.archive import Owner
from protocol.messages.values import TaskFile
from protocol.model.container_validation import SECRET_FILES

FILE_MODE, DIRECTORY_MODE = 0o644, 0o755
DIRECTORY_FLAGS = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
MOUNTED = "files"  # The subdirectory of `ContainerSpec.changes` with the sources of the mounts.


def check_paths(files: Sequence[TaskFile], *, has_mounts: bool) -> None:
    """Raise ValueError if a file needs a mount that this agent cannot create."""
    for file in files:
        if file.path.startswith("/") and not has_mounts:
            raise ValueError(
                f"file {file.path}: an absolute path needs an agent that runs as root and has "
                "mount namespaces; use a path in the sandbox"
            )


def place_files(
    spec: ContainerSpec, files: Sequence[TaskFile], stored: Mapping[str, Path], owner: Owner
) -> ContainerSpec:
    """Create the files, and return the spec with their mounts. This blocks.

    `stored` has the local copy of each file with a digest, by the file's path. The values of
    secrets are the job of `SecretCopies`. A file replaces one of the same name from a URI.

    Raises: ValueError.
    """
    placed = []
    for index, file in enumerate(files):
        if file.digest and file.path not in stored:
            raise ValueError(f"file {file.path}: the agent did not receive its content")
        try:
            if not file.path.startswith("/"):
                _place_in_sandbox(spec.sandbox, index, file, stored, owner)
            elif not file.secret:
                source = Path(spec.changes, MOUNTED, str(index))
                source.parent.mkdir(0o700, exist_ok=True)
                _create(source, file, stored, owner)
                placed.append((str(source), file.path))
        except OSError as error:
            raise ValueError(f"cannot create the file {file.path}: {error.strerror}") from None
    return replace(spec, placed=(*spec.placed, *placed))


def _place_in_sandbox(
    sandbox: str, index: int, file: TaskFile, stored: Mapping[str, Path], owner: Owner
) -> None:
    """Build the file in a private directory, and rename it into place.

    The task's user owns the sandbox and an archive may have put links there, so none is followed.
    """
    *parents, name = file.path.split("/")
    staging = tempfile.mkdtemp(prefix=".file-", dir=sandbox)
    descriptors = [os.open(staging, DIRECTORY_FLAGS)]
    try:
        if os.fstat(descriptors[0]).st_uid != os.geteuid():
            raise ValueError(f"file {file.path}: another process is changing the sandbox")
        built = Path(f"/proc/self/fd/{descriptors[0]}", "file")
        if file.secret:
            built.symlink_to(f"{'../' * len(parents)}{SECRET_FILES}/{index}")
            _give(built, owner)
        else:
            _create(built, file, stored, owner)
        descriptors.append(os.open(sandbox, DIRECTORY_FLAGS))
        for parent in parents:
            descriptors.append(_enter(descriptors[-1], parent, owner))
        os.rename(built, name, dst_dir_fd=descriptors[-1])
    finally:
        for descriptor in descriptors:
            os.close(descriptor)
        remove_tree(staging)


def _enter(directory: int, name: str, owner: Owner) -> int:
    """Open a subdirectory, and create it if it is missing."""
    try:
        return os.open(name, DIRECTORY_FLAGS, dir_fd=directory)
    except FileNotFoundError:
        os.mkdir(name, DIRECTORY_MODE, dir_fd=directory)
    if owner is not None:
        os.chown(name, *owner, dir_fd=directory, follow_symlinks=False)
    return os.open(name, DIRECTORY_FLAGS, dir_fd=directory)


def _create(path: Path, file: TaskFile, stored: Mapping[str, Path], owner: Owner) -> None:
    """Create a file or a folder in a directory that only the agent can enter."""
    if file.is_archive:
        _copy_folder(stored[file.path], path, owner)
    elif file.digest:
        shutil.copyfile(stored[file.path], path)
    else:
        path.write_bytes(file.content)
    path.chmod(file.mode or (DIRECTORY_MODE if file.is_archive else FILE_MODE))
    _give(path, owner)


def _copy_folder(source: Path, target: Path, owner: Owner) -> None:
    """Copy directories, files and links with their permissions. The owner may write to all."""
    target.mkdir(0o700)
    waiting = [(source, target)]
    while waiting:
        directory, copy = waiting.pop()
        for entry in directory.iterdir():
            path, mode = copy / entry.name, entry.lstat().st_mode
            if stat.S_ISLNK(mode):
                path.symlink_to(entry.readlink())
            elif stat.S_ISDIR(mode):
                path.mkdir()
                path.chmod(mode & 0o777 | 0o700)
                waiting.append((entry, path))
            else:
                shutil.copyfile(entry, path)
                path.chmod(mode & 0o777 | 0o600)
            _give(path, owner)


def _give(path: Path, owner: Owner) -> None:
    if owner is not None:
        os.lchown(path, *owner)
