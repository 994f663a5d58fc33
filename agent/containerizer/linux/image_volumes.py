"""Create the mount points of volumes that have an absolute path in the task's image.

The image is untrusted. A path therefore follows no symbolic link and crosses no mount, which keeps
it in the container's own overlay.
"""

import os

from agent.containerizer.linux.bind_mounts import DIRECTORY_FLAGS
from agent.containerizer.runtime_dir import LaunchSpec, StepError


def open_image_mount_point(spec: LaunchSpec, path: str, owner: int) -> int:
    """Open a directory in the image that the caller has entered, and create missing components.

    Raises: StepError.
    """
    inside = os.open("/", DIRECTORY_FLAGS)
    try:
        if os.path.commonpath((path, spec.sandbox)) in (path, spec.sandbox):
            raise ValueError(f"it overlaps the sandbox {spec.sandbox}")
        for name in path.split("/")[1:]:
            found = _open_child(inside, name, owner)
            is_in_image = os.fstat(found).st_dev == os.fstat(inside).st_dev
            os.close(inside)
            inside = found
            if not is_in_image:
                raise ValueError(f"{name} is another mount")
    except (OSError, ValueError) as error:
        os.close(inside)
        raise StepError("volumes", f"cannot mount a volume at {path}: {error}") from None
    return inside


def _open_child(parent: int, name: str, owner: int) -> int:
    try:
        return os.open(name, DIRECTORY_FLAGS, dir_fd=parent)
    except NotADirectoryError:
        reason = f"{name} is a file or a symbolic link in the image; use a directory's real path"
        raise ValueError(reason) from None
    except FileNotFoundError:
        os.mkdir(name, 0o755, dir_fd=parent)
        os.chown(name, owner, owner, dir_fd=parent, follow_symlinks=False)
        return os.open(name, DIRECTORY_FLAGS, dir_fd=parent)
