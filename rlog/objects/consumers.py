"""Connect pysyncobj's `SyncObjConsumer` objects to a replica, in place of a `SyncObj`.

The `@replicated` decorator hands each call to the consumer's `_syncObj`. `Consumers` plays that
role, and is the only class that knows this private protocol of the pinned pysyncobj version.
"""

import _socket
import contextlib
import copy
import pickle
import socket
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from pysyncobj import SyncObjConsumer
from pysyncobj.batteries import ReplList, ReplLockManager, ReplSet
from pysyncobj.syncobj import AsyncResult

from protocol.errors import QuorateError
from rlog.objects.codec import ValueCodec

# Importing pysyncobj replaces this function with a Windows version for the whole process.
socket.inet_ntop = _socket.inet_ntop

Callback = Callable[[Any, Any], None]  # (result, error), where error 0 means success


class Call(NamedTuple):
    """One call of a replicated method. `method` includes its version, as in `add_v0`."""

    target: str
    method: str
    args: tuple[Any, ...]
    kwargs: dict[str, Any]


class Consumers:
    """A set of named consumers: forwards their calls, applies calls, and saves their state."""

    def __init__(
        self,
        objects: Mapping[str, SyncObjConsumer | ReplLockManager],
        codec: ValueCodec,
        submit: Callable[[Call, Callback | None], None],
    ) -> None:
        """Raises: TypeError or ValueError if an object cannot be replicated."""
        # A lock manager is a wrapper around the consumer that holds its locks.
        self._objects = {
            name: each._consumer() if isinstance(each, ReplLockManager) else each
            for name, each in objects.items()
        }
        self._renewals = {
            (name, "prolongate_v0")
            for name, each in objects.items()
            if isinstance(each, ReplLockManager)
        }
        self._codec = codec
        self._submit = submit
        self._newest: dict[tuple[int, str], str] = {}
        self._methodToID: dict[tuple[int, str], tuple[str, str]] = {}
        for name, consumer in self._objects.items():
            if not isinstance(consumer, SyncObjConsumer) or not hasattr(consumer, "_syncObj"):
                raise TypeError(
                    f"{name!r} must be a SyncObjConsumer, and its __init__ must call "
                    "super().__init__() first"
                )
            if consumer._syncObj is not None:
                raise ValueError(f"{name!r} belongs to another replica; create a new object")
            for method, function in _replicated_methods(type(consumer)):
                self._newest[id(consumer), function.origName] = method
                self._methodToID[id(consumer), method] = (name, method)
        if len(set(map(id, self._objects.values()))) < len(self._objects):
            raise ValueError("one object has two names; give each object a single name")
        self._initial = self.dump()
        for consumer in self._objects.values():
            consumer._syncObj = self

    def _getFuncName(self, key: tuple[int, str]) -> str:  # noqa: N802 - pysyncobj calls it
        return self._newest[key]

    def _getLeader(self) -> object:  # noqa: N802
        """Return a value other than None, which a lock manager requires before each renewal."""
        return self

    def _applyCommand(self, command: bytes, callback: Callback | None, kind: int) -> None:  # noqa: N802
        # The decorator pickled these bytes a moment ago in this process. They never leave it.
        match pickle.loads(command):  # noqa: S301
            case ((target, method), args, kwargs):
                self._submit(Call(target, method, args, kwargs), callback)
            case ((target, method), args) if (target, method) in self._renewals:
                # An exception would end the lock manager's thread, and with it all later renewals.
                with contextlib.suppress(QuorateError):
                    self._submit(Call(target, method, args, {}), callback)
            case ((target, method), args):
                self._submit(Call(target, method, args, {}), callback)
            case (target, method):
                self._submit(Call(target, method, (), {}), callback)

    def call_of(self, bound: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Call:
        """Raises: TypeError unless `bound` is a replicated method of one of these objects."""
        key = (id(getattr(bound, "__self__", None)), getattr(bound, "origName", ""))
        if key not in self._newest:
            raise TypeError(f"{bound!r} is not a @replicated method of an object of this replica")
        return Call(*self._methodToID[key[0], self._newest[key]], args, kwargs)

    def bind(self, call: Call) -> Callable[[], Any]:
        """Return a function that applies the call to the local object.

        Raises: ValueError if this program has no such object or replicated method.
        """
        consumer: Any = self._objects.get(call.target)
        if (id(consumer), call.method) not in self._methodToID:
            raise ValueError(f"this program has no replicated method {call.target}.{call.method}")
        method = getattr(consumer, call.method)
        if method.__func__ is ReplSet.pop_v0 and not call.args:
            return lambda: self._pop_from_set(consumer)
        if method.__func__ is ReplList.pop_v0 and not (call.args or call.kwargs):
            return lambda: method(-1, _doApply=True)  # the library's default position is invalid
        return lambda: method(*call.args, **call.kwargs, _doApply=True)

    def _pop_from_set(self, consumer: ReplSet) -> object:
        """Pop the same item everywhere: `set.pop` depends on each process's hash seed."""
        items = consumer.rawData()
        if not items:
            raise KeyError("pop from an empty set")
        item = min(items, key=self._codec.encode)
        items.remove(item)
        return item

    def copy(self) -> "Consumers":
        """Return consumers with the same state, whose changes leave these ones alone."""
        objects = {name: copy.copy(each) for name, each in self._objects.items()}
        for each in objects.values():
            each._syncObj = None
        copied = Consumers(objects, self._codec, _refuse_nested_call)
        copied.restore(None)  # This replaces the attributes that the shallow copies share.
        return copied

    def dump(self) -> bytes:
        """Return the state of all objects."""
        state = {name: each._serialize() for name, each in self._objects.items()}
        return self._codec.encode_readable(state)

    def restore(self, content: bytes | None) -> None:
        """Replace the state of all objects. Anything absent from `content` gets its initial value.

        Raises: ValueError if the content is malformed or holds an object that this program lacks.
        """
        saved = self._codec.decode(content) if content else {}
        if unknown := sorted(saved.keys() - self._objects.keys()):
            raise ValueError(f"this program has no object named {unknown[0]!r}")
        for name, initial in self._codec.decode(self._initial).items():
            consumer = self._objects[name]
            state = initial | saved.get(name, {})
            # Other threads may be reading, so an attribute that stays is never absent.
            for attribute in consumer._serialize().keys() - state.keys():
                vars(consumer).pop(attribute, None)
            consumer._deserialize(state)


def _refuse_nested_call(call: Call, callback: Callback | None) -> None:
    raise RuntimeError("a replicated method must not call a replicated method")


def is_blocking(callback: Callback | None) -> bool:
    """Return whether the caller passed `sync=True`, and so blocks its thread for the result."""
    return isinstance(getattr(callback, "__self__", None), AsyncResult)


def _replicated_methods(kind: type) -> list[tuple[str, Any]]:
    """Return the versioned copies that `@replicated` adds to a class, oldest version first."""
    functions = ((name, getattr(kind, name, None)) for name in dir(kind))
    found: list[tuple[str, Any]] = [each for each in functions if hasattr(each[1], "replicated")]
    versioned = [(name, function) for name, function in found if name != function.origName]
    return sorted(versioned, key=lambda each: each[1].ver)
