"""Strategies that generate every message from its schema."""

import importlib
from functools import cache
from typing import Any

from hypothesis import strategies as st

from protocol.codecs import loader
from protocol.codegen.generate import TARGETS
from protocol.codegen.reflection import Declaration, Field, reflect
from protocol.model.ranges import merge_ranges
from protocol.resources import AMOUNT_MAX, Resources

NOUNS = reflect(tuple(target.schema for target in TARGETS))
TARGET_OF = {target.schema: target for target in TARGETS}
BY_HAND = {"Resources", "Scalar", "Range", "Ranges", "Items", "Frame"}
STRUCTS = [node for node in NOUNS.values() if not node.is_enum and node.name not in BY_HAND]
ROOTS = [node for node in STRUCTS if node.name in TARGET_OF[node.schema].roots]

_texts = st.text(st.characters(exclude_categories=["Cs"]), max_size=20)
_PLAIN = {"bool": st.booleans(), "text": _texts, "data": st.binary(max_size=40)}
_names = st.text("abcdefgh", min_size=1, max_size=6)
_spans = st.tuples(st.integers(0, 300), st.integers(0, 9)).map(lambda s: (s[0], s[0] + s[1]))
_ranges = st.lists(_spans, min_size=1, max_size=5).map(merge_ranges)
_items = st.sets(_names, min_size=1, max_size=4).map(lambda items: tuple(sorted(items)))

amounts = st.dictionaries(
    st.sampled_from(["cpus", "mem", "disk", "gpus", "bandwidth"]), st.integers(1, AMOUNT_MAX // 64)
)
resources = st.builds(
    Resources,
    amounts,
    st.dictionaries(st.sampled_from(["ports", "vlans"]), _ranges),
    st.dictionaries(st.sampled_from(["zones", "slots"]), _items),
)


def codec_of(node: Declaration) -> Any:
    return importlib.import_module(TARGET_OF[node.schema].codec)


def messages_of(node: Declaration) -> Any:
    return importlib.import_module(TARGET_OF[node.schema].messages)


def root_of(node: Declaration) -> Any:
    """Return the loaded struct of a noun."""
    return getattr(loader.load(node.schema), node.name)


@cache
def messages(node: Declaration) -> st.SearchStrategy[Any]:
    """Return a strategy for the Python values of a struct, a sum or an enum."""
    if node.name == "Resources":
        return resources
    if node.is_enum:
        return st.sampled_from(list(getattr(messages_of(node), node.name)))
    if node.is_sum:
        return st.one_of([messages(NOUNS[arm.shape.node]) for arm in node.arms])
    declared = {field.name: field for field in root_of(node).schema.node.struct.fields}
    fields = {field.name: _values(field, declared[field.wire_name]) for field in node.fields}
    return st.builds(getattr(messages_of(node), node.name), **fields)


def _values(field: Field, declared: Any) -> st.SearchStrategy[Any]:
    kind = declared.slot.type
    if field.shape.is_list:
        kind = kind.list.elementType
    value = messages(NOUNS[field.shape.node]) if field.shape.node else _plain(str(kind.which()))
    return st.lists(value, max_size=3).map(tuple) if field.shape.is_list else value


def _plain(kind: str) -> st.SearchStrategy[Any]:
    if kind in _PLAIN:
        return _PLAIN[kind]
    bits = int(kind.removeprefix("u").removeprefix("int"))
    return (
        st.integers(0, 2**bits - 1)
        if kind[0] == "u"
        else st.integers(-(2 ** (bits - 1)), 2 ** (bits - 1) - 1)
    )
