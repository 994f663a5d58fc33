"""The collector of garbage kept from big states: one look through millions of objects is a stall.

What a state is made of goes when the last reference to it does. The collector is needed for what
refers to itself, such as a link and its handler, and there is little of that among old objects.
"""

import gc
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

BIG_BYTES = 1 << 20  # of a written state: what is made of less is looked through in a millisecond
THAW_EVERY = 64  # times that everything was set aside: bounds what of it may have become garbage
THAWED_BYTES_MAX = 4 << 20  # of a written state: some 200,000 objects, looked through in 0.1 s
LOOK_S_MAX = 0.03  # what took longer is looked through once


class Freezer:
    """Sets aside all objects there are, for the collector to look at the newer ones alone."""

    def __init__(self) -> None:
        self._times = 0

    def freeze(self, state_bytes: int) -> None:
        """Set aside what there is; rarely, have all of it looked at again first.

        Never around a big state: a leader would lose its office by that.
        """
        self._times += 1
        if self._times % THAW_EVERY == 0 and state_bytes <= THAWED_BYTES_MAX:
            gc.unfreeze()
            gc.collect()
        gc.freeze()


class Looks:
    """Times the collector when it looks through everything, and has that be the last time."""

    def __init__(self) -> None:
        self._began_s = 0.0

    def __call__(self, phase: str, about: Mapping[str, int]) -> None:
        """Set aside what a slow look has left, all of it in use: the next one is at newer things.

        A state that grows would be looked through again with each quarter that is new.
        """
        if about["generation"] != 2:
            return
        if phase == "start":
            self._began_s = time.perf_counter()
        elif time.perf_counter() - self._began_s > LOOK_S_MAX:
            gc.freeze()


def keep_looks_short() -> None:
    """Have no object looked through again and again in this process."""
    gc.callbacks.append(Looks())


@contextmanager
def uncollected(size: int) -> Iterator[None]:
    """Make a state of so many bytes within, or collections look through it again as it grows."""
    if size < BIG_BYTES:
        yield
        return
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        if was_enabled:
            gc.enable()
