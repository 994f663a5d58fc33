"""Look up the message types of the Mesos v1 API, which `generate.py` compiles from `proto/`."""

import functools
from dataclasses import dataclass, field
from importlib import resources
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.descriptor import FieldDescriptor

PACKAGE = "mesos.v1"
DURATION = "google.protobuf.Duration"  # The only type from another package.
DESCRIPTORS_FILE = "descriptors.binpb"

Message = dict[str, Any]

_KINDS = {
    FieldDescriptor.TYPE_BOOL: "bool",
    FieldDescriptor.TYPE_BYTES: "bytes",
    FieldDescriptor.TYPE_DOUBLE: "double",
    FieldDescriptor.TYPE_ENUM: "enum",
    FieldDescriptor.TYPE_INT32: "int32",
    FieldDescriptor.TYPE_INT64: "int64",
    FieldDescriptor.TYPE_MESSAGE: "message",
    FieldDescriptor.TYPE_STRING: "string",
    FieldDescriptor.TYPE_UINT32: "uint32",
    FieldDescriptor.TYPE_UINT64: "uint64",
}


@dataclass(frozen=True, slots=True)
class Field:
    """One field of a message. The fields of a map describe its values; its keys are strings."""

    kind: str
    is_repeated: bool = False
    is_map: bool = False
    type_name: str = ""  # Set for a message.
    enum_names: dict[int, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class MessageType:
    fields: dict[str, Field]
    required: tuple[str, ...]


@functools.cache
def message_type(name: str) -> MessageType:
    """Return a type by its name within `mesos.v1`, such as `TaskInfo` or `scheduler.Call`."""
    fields = _descriptor(name).fields
    required = tuple(each.name for each in fields if each.is_required)
    return MessageType({each.name: _describe(each) for each in fields}, required)


@functools.cache
def protobuf_class(name: str) -> Any:
    return message_factory.GetMessageClass(_descriptor(name))


def enum_names(type_name: str, field_name: str = "type") -> list[str]:
    """Return the values of an enum field, for example the types of `master.Call`."""
    return list(message_type(type_name).fields[field_name].enum_names.values())


def _describe(descriptor: Any) -> Field:
    nested = descriptor.message_type
    is_map = nested is not None and nested.GetOptions().map_entry
    value = nested.fields_by_name["value"] if is_map else descriptor
    return Field(
        _KINDS[value.type],
        is_repeated=descriptor.is_repeated and not is_map,
        is_map=is_map,
        type_name=getattr(value.message_type, "full_name", "").removeprefix(f"{PACKAGE}."),
        enum_names={each.number: each.name for each in getattr(value.enum_type, "values", ())},
    )


def _descriptor(name: str) -> Any:
    return _pool().FindMessageTypeByName(name if name == DURATION else f"{PACKAGE}.{name}")


@functools.cache
def _pool() -> Any:
    # A private pool cannot conflict with Mesos bindings that the same process has imported.
    pool = descriptor_pool.DescriptorPool()
    content = resources.files(__package__).joinpath(DESCRIPTORS_FILE).read_bytes()
    for file in descriptor_pb2.FileDescriptorSet.FromString(content).file:
        pool.Add(file)
    return pool
