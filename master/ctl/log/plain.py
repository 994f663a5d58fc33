"""Any record of the log as plain JSON values: the schema's names, resources as people read them."""

import dataclasses
from base64 import b64encode
from enum import Enum
from typing import Any

from protocol.messages.values import Image, Uri
from protocol.model.uris import conceal_secrets
from protocol.resources import Resources
from quorate.cli.output.json_views import plain_resources
from rlog.kv.messages import KeysStored, Packed
from rlog.kv.packed import unpack, unpack_names


def plain(value: Any) -> Any:
    """Return a record and all it holds as dicts, lists, text and numbers."""
    if isinstance(value, Resources):
        return plain_resources(value)
    if isinstance(value, Enum):
        return value.name
    if isinstance(value, bytes):
        return _text_of(value)
    if isinstance(value, Packed):
        return plain(unpack(value))
    if isinstance(value, tuple | list):
        return [plain(each) for each in value]
    if isinstance(value, dict):
        return {str(key): plain(each) for key, each in value.items()}
    value = shown(value)
    if dataclasses.is_dataclass(value):
        found = {f.name: plain(getattr(value, f.name)) for f in dataclasses.fields(value)}
        if isinstance(value, KeysStored):
            found["keys"] = unpack_names(value.keys)
        return found
    return value


def shown(record: Any) -> Any:
    """Return a record without what lets others fetch what a task has fetched."""
    if isinstance(record, Uri):
        return dataclasses.replace(record, value=conceal_secrets(record.value))
    if isinstance(record, Image):
        return dataclasses.replace(record, name=conceal_secrets(record.name))
    return record


def _text_of(value: bytes) -> str | dict[str, str]:
    """Return text as it is, to be searched for, and other bytes marked as what they are."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        return {"base64": b64encode(value).decode()}
