"""Looks up paths in a stack of extracted layers as overlayfs does, without mounting it."""

import errno
import os
import stat
from collections.abc import Sequence

from agent.images.layers import OPAQUE_MARK, has_mark

SYMLINKS_MAX = 40  # The kernel's limit for one lookup.

Parts = tuple[str, ...]


class MergedLayers:
    """The file system that a container sees. Symlinks resolve within it, across layers."""

    def __init__(self, layers: Sequence[str]) -> None:
        """`layers` has the topmost layer first."""
        self._layers = layers

    def find_layer(self, parts: Parts) -> str:
        """Return the layer that provides a path, or "" if none does. No symlink is followed."""
        layers = self._layers
        for depth in range(1, len(parts) + 1):
            merged: list[str] = []
            for layer in layers:
                path = os.path.join(layer, *parts[:depth])
                try:
                    mode = os.lstat(path).st_mode
                except FileNotFoundError:
                    continue
                if not stat.S_ISDIR(mode):
                    # Layers have no devices, so a character device is a whiteout.
                    if not merged and depth == len(parts) and not stat.S_ISCHR(mode):
                        return layer
                    break
                merged.append(layer)
                if has_mark(path, OPAQUE_MARK):
                    break
            layers = merged
        return layers[0] if layers else ""

    def find(self, parts: Parts) -> str:
        """Return the host path of an entry, which may be a symlink, or "" if there is none."""
        layer = self.find_layer(parts)
        return os.path.join(layer, *parts) if layer else ""

    def find_directory(self, parts: Parts) -> str:
        """Return the host path of a directory, or "" if the entry is missing or of another type."""
        path = self.find(parts)
        return path if path and stat.S_ISDIR(os.lstat(path).st_mode) else ""

    def resolve(self, path: str) -> Parts:
        """Return the components of a path after following all symlinks.

        Raises: OSError.
        """
        done: list[str] = []
        left, followed = path.split("/")[::-1], 0
        while left:
            name = left.pop()
            if name == "..":
                del done[-1:]
            elif name not in ("", "."):
                found = self.find((*done, name))
                if not found or not os.path.islink(found):
                    done.append(name)
                    continue
                followed += 1
                if followed > SYMLINKS_MAX:
                    raise OSError(errno.ELOOP, f"{path!r} has too many levels of symlinks")
                target = os.readlink(found)
                if target.startswith("/"):
                    done.clear()
                left += target.split("/")[::-1]
        return tuple(done)
