"""The state records of uploaded content. Their field names are stored in snapshots."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TypeAlias

from master.core.secrets.records import scopes_of


@dataclass(slots=True)
class Content:
    """A file or archive. Every chunk but the last has `CHUNK_BYTES`."""

    size_bytes: int
    used_ns: int  # The latest upload, launch or change of `is_in_use`.
    chunks: list[bytes] = field(default_factory=list)
    is_in_use: bool = False  # The latest sweep found a task or a hold.

    @property
    def stored_bytes(self) -> int:
        """The bytes that have arrived."""
        return sum(map(len, self.chunks))

    @property
    def is_complete(self) -> bool:
        """Whether all bytes have arrived. The digest has then been verified."""
        return self.stored_bytes == self.size_bytes


Uploads: TypeAlias = dict[str, dict[str, Content]]  # By role and digest.


def entries_of(uploads: Uploads) -> Iterator[tuple[str, str, Content]]:
    """Yield all content with its role and digest."""
    for role, by_digest in uploads.items():
        for digest, content in by_digest.items():
            yield role, digest, content


def find_content(uploads: Uploads, role: str, digest: str) -> Content | None:
    """Return the complete content that a task of the role gets: its own, or an ancestor's."""
    for scope in scopes_of(role):
        content = uploads.get(scope, {}).get(digest)
        if content is not None and content.is_complete:
            return content
    return None
