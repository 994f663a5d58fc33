"""The secrets of a credentials file, which follow the file when it is rewritten."""

import time
from collections.abc import Callable, Mapping
from typing import NamedTuple

from protocol.support.library_logging import log

# A replaced secret stays usable this long, so that the files of all hosts can be changed in turn.
# It equals the default overlap of `quorate user rotate`.
OVERLAP_S = 3600.0
# A shorter secret at the very end of a file may be the start of a longer one, and easy to guess.
UNTERMINATED_CHARS_MIN = 16


class FileContent(NamedTuple):
    """The text of a file, and the wall-clock time of its last change."""

    text: str
    changed_s: float


class RotatingSecrets:
    """The current and the previous secret of each principal that a file had when it was loaded.

    Only secrets follow the file. A line that is cut off before its roles would grant every role,
    so the principals and their roles stay as they were loaded.
    """

    def __init__(
        self,
        path: str,
        text: str,
        read: Callable[[], FileContent],
        parse: Callable[[str], Mapping[str, str]],
    ) -> None:
        """`parse` returns the secrets by principal. Both functions may raise ValueError."""
        self.path = path
        self._text, self._read, self._parse = text, read, parse
        self._current = dict(parse(text))
        self._previous: dict[str, tuple[str, float]] = {}  # With the end of the overlap.
        self._problem = ""

    def of(self, principal: str) -> tuple[str, ...]:
        """Return a principal's secret, followed by its previous one during the overlap."""
        current = self._current[principal]
        previous, until_s = self._previous.get(principal, (current, 0.0))
        is_overlapping = previous != current and time.monotonic() < until_s
        return (current, previous) if is_overlapping else (current,)

    def refresh(self) -> None:
        """Read the file again. If it is unusable, log the reason once and keep the secrets."""
        try:
            content = self._read()
            if content.text != self._text:
                self._adopt(content)
        except ValueError as error:
            if str(error) != self._problem:
                log.warning("cannot reload the credentials; keeping the secrets", reason=str(error))
            self._problem = str(error)
        else:
            self._problem = ""

    def _adopt(self, content: FileContent) -> None:
        found = self._parse(content.text)
        changed = {
            name: secret
            for name, secret in found.items()
            if self._current.get(name, secret) != secret
        }
        for name, secret in changed.items():
            chars_min = min(UNTERMINATED_CHARS_MIN, len(self._current[name]))
            if content.text.endswith(secret) and len(secret) < chars_min:
                raise ValueError(f"{self.path} seems incomplete; end its last line with a newline")
        until_s = time.monotonic() + OVERLAP_S - max(0.0, time.time() - content.changed_s)
        for name, secret in changed.items():
            replaced = self._current[name]
            was_partial = self._text.endswith(replaced) and secret.startswith(replaced)
            if not was_partial:
                self._previous[name] = (replaced, until_s)
            self._current[name] = secret
            log.info("secret reloaded", principal=name, file=self.path)
        if found.keys() != self._current.keys():
            log.warning("added and removed principals take effect at a restart", file=self.path)
        self._text = content.text
