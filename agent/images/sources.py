"""The interface that registries and image layouts implement."""

from typing import IO, Protocol


class Source(Protocol):
    """One image repository, identified by `location`."""

    @property
    def location(self) -> str: ...

    def read_manifest(self, name: str) -> bytes:
        """Return the unverified manifest of a tag or of a `sha256:…` digest.

        Raises: ValueError, OSError.
        """

    def open_blob(self, digest: str) -> IO[bytes]:
        """Open an unverified blob by its digest.

        Raises: ValueError, OSError.
        """
