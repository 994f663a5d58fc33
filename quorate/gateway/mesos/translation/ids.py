"""Map Mesos ids, which may be any text, to native ids of 128 restricted characters, and back.

A task id that is valid natively stays as it is. Any other id becomes `mesos:ESCAPED`, in which
`:XX` stands for a byte. An executor is the native task `executor:ESCAPED:-SUFFIX`. The suffix
distinguishes launches, because Mesos allows an id to be used again and Quorate does not. An id that
is too long is shortened with a hash, and the stored TaskInfo or ExecutorInfo then supplies it.
"""

import hashlib
import re
import secrets
from urllib.parse import unquote

from protocol.model.ids import ID_CHARACTERS_MAX, check_id

ESCAPED = "mesos:"
EXECUTOR = "executor:"
SUFFIX = ":-"
HASH = ":_"
SUFFIX_BYTES = 4
HASH_CHARACTERS = 24
_ESCAPED_CHARACTERS_MAX = ID_CHARACTERS_MAX - len(EXECUTOR) - len(SUFFIX) - 2 * SUFFIX_BYTES
_UNSAFE = re.compile(rb"[^A-Za-z0-9._-]")


def encode_id(mesos_id: str) -> str:
    """Return the native id of a task or an operation."""
    if check_id(mesos_id) is None and not mesos_id.startswith((ESCAPED, EXECUTOR)):
        return mesos_id
    return ESCAPED + _shorten(escape(mesos_id))


def encode_reused_id(mesos_id: str) -> str:
    """Return a new native id for a task whose id an ended task has had."""
    return ESCAPED + _shorten(escape(mesos_id)) + _new_suffix()


def encode_executor_id(executor_id: str) -> str:
    """Return a new native task id for one launch of an executor."""
    return executor_prefix(executor_id) + _new_suffix()


def executor_prefix(executor_id: str) -> str:
    """Return the part that the native ids of all launches of an executor share."""
    return EXECUTOR + _shorten(escape(executor_id))


def without_suffix(native_id: str) -> str:
    """Return the native id that all launches of one Mesos task or executor have in common."""
    if not native_id.startswith((ESCAPED, EXECUTOR)):
        return native_id
    prefix, _, rest = native_id.partition(":")
    stem = f"{prefix}:{rest.partition(SUFFIX)[0]}"
    return stem if is_executor_id(stem) or is_shortened(stem) else encode_id(decode_id(stem))


def decode_id(native_id: str) -> str:
    """Return the Mesos id of a task, executor or operation. A shortened id stays as it is."""
    if not native_id.startswith((ESCAPED, EXECUTOR)) or is_shortened(native_id):
        return native_id
    return unescape(native_id.partition(":")[2].partition(SUFFIX)[0])


def is_executor_id(native_id: str) -> bool:
    """Return whether a native task is the executor of a Mesos framework."""
    return native_id.startswith(EXECUTOR)


def is_shortened(native_id: str) -> bool:
    return native_id.startswith((ESCAPED, EXECUTOR)) and HASH in native_id.partition(":")[2]


def escape(text: str) -> str:
    return _UNSAFE.sub(lambda found: b":%02X" % found[0][0], text.encode()).decode()


def unescape(text: str) -> str:
    return unquote(text.replace(":", "%"))


def _shorten(escaped: str) -> str:
    if len(escaped) <= _ESCAPED_CHARACTERS_MAX:
        return escaped
    digest = hashlib.sha256(escaped.encode()).hexdigest()[:HASH_CHARACTERS]
    return escaped[: _ESCAPED_CHARACTERS_MAX - len(HASH) - HASH_CHARACTERS] + HASH + digest


def _new_suffix() -> str:
    return SUFFIX + secrets.token_hex(SUFFIX_BYTES)
