"""Cancellable DNS resolution.

`getaddrinfo` cannot be interrupted, and blocks for up to a minute if the DNS server does not
respond. It therefore runs in a thread that a cancelled transfer abandons.
"""

import socket
import threading
from collections.abc import Sequence
from functools import partial
from queue import SimpleQueue
from typing import Any, TypeAlias

from agent.fetcher.cancellation import Cancellation

# Resolver threads, including abandoned ones. Beyond this, the caller resolves in its own thread.
RESOLVER_THREADS_MAX = 256

# Results of `getaddrinfo`: family, type, protocol, canonical name and address.
Found: TypeAlias = Sequence[tuple[int, int, int, str, Any]]

_resolver_slots = threading.BoundedSemaphore(RESOLVER_THREADS_MAX)


def find_addresses(server: tuple[str, int], cancellation: Cancellation) -> Found:
    """Resolve a host and port as `getaddrinfo` does.

    Raises: OSError, ValueError, FetchCancelled.
    """
    if not _resolver_slots.acquire(blocking=False):
        return _resolve(server)
    answers: SimpleQueue[Found | OSError | ValueError | None] = SimpleQueue()

    def work() -> None:
        try:
            answers.put(_resolve(server))
        except (OSError, ValueError) as error:  # A failed lookup or an invalid host name.
            answers.put(error)
        finally:
            _resolver_slots.release()

    try:
        threading.Thread(target=work, name="resolve", daemon=True).start()
    except RuntimeError:  # No more threads can be started.
        _resolver_slots.release()
        return _resolve(server)
    cancellation.hold(partial(answers.put, None))
    found = answers.get()
    cancellation.check()
    if isinstance(found, OSError | ValueError):
        raise found
    assert found is not None  # Only cancellation sends None.
    return found


def _resolve(server: tuple[str, int]) -> Found:
    return socket.getaddrinfo(*server, type=socket.SOCK_STREAM)
