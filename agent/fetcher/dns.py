"""Names: the addresses of servers, asked for by threads that can be left behind.

The system's resolver cannot be interrupted, and takes up to a minute where nobody answers it.
"""

import socket
import threading
from collections.abc import Sequence
from functools import partial
from queue import SimpleQueue
from typing import Any, TypeAlias

from agent.fetcher.cancellation import Cancellation

ASKING_MAX = 256  # left behind or not; who comes then asks by itself

# Family, kind and protocol of a socket, a name, and what it connects to.
Found: TypeAlias = Sequence[tuple[int, int, int, str, Any]]

_asking = threading.BoundedSemaphore(ASKING_MAX)


def find_addresses(server: tuple[str, int], cancellation: Cancellation) -> Found:
    """Return where a host and port may be reached, as `getaddrinfo` does.

    Raises: OSError, ValueError, Unwanted.
    """
    if not _asking.acquire(blocking=False):
        return _ask(server)
    answers: SimpleQueue[Found | OSError | ValueError | None] = SimpleQueue()

    def work() -> None:
        try:
            answers.put(_ask(server))
        except (OSError, ValueError) as error:  # of the server, or of its name
            answers.put(error)
        finally:
            _asking.release()

    try:
        threading.Thread(target=work, name="resolve", daemon=True).start()
    except RuntimeError:  # this machine has no more threads for us
        _asking.release()
        return _ask(server)
    cancellation.hold(partial(answers.put, None))
    found = answers.get()
    cancellation.check()
    if isinstance(found, OSError | ValueError):
        raise found
    assert found is not None  # nothing else ends the waiting
    return found


def _ask(server: tuple[str, int]) -> Found:
    return socket.getaddrinfo(*server, type=socket.SOCK_STREAM)
