"""Build JSON values from YAML, with bounds on nesting and on the expansion of aliases.

Scalars follow YAML 1.2, so `no`, `12:30` and dates stay text. PyYAML's own loader follows 1.1.
"""

import re
from collections.abc import Iterator
from typing import Any

import yaml

EXPANDED_MAX = 16 << 20  # characters that the content may take once its aliases are expanded
VALUE_CHARACTERS = 16  # the cost of each value, beside its text
_WORDS = {"null": None, "~": None, "": None, "true": True, "false": False}
_INTEGER = re.compile(r"[-+]?(0|[1-9][0-9]{0,30})")
_FLOAT = re.compile(r"[-+]?([0-9]*\.[0-9]+|[0-9]+\.|[0-9]+(?=[eE]))([eE][-+]?[0-9]+)?")


class YamlError(Exception):
    """The YAML is not valid or exceeds a limit."""

    def __init__(self, problem: str, mark: Any) -> None:
        super().__init__(problem)
        self.line: int = mark.line + 1 if mark else 0


def load_yaml(text: str, depth_max: int, *, keeps_text: bool = False) -> Any:
    """Return the only document, or a list if there are several.

    With `keeps_text`, every scalar that is not empty is text. Raises: YamlError.
    """
    events = yaml.parse(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    builder = _Builder(events, depth_max, keeps_text)
    try:
        built = [
            builder.build(next(events), 1)
            for event in events
            if isinstance(event, yaml.DocumentStartEvent)
        ]
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        raise YamlError(f"{error.problem}{_likely_cause(text, mark)}", mark) from None
    except yaml.YAMLError as error:
        raise YamlError(str(error).partition("\n")[0], None) from None
    documents = [each for each in built if each is not None]
    return documents[0] if len(documents) == 1 else documents


def _likely_cause(text: str, mark: Any) -> str:
    """Return a remedy if a syntax error follows from a character that is hard to see, or ""."""
    lines = text.split("\n")[: mark.line + 1] if mark else [""]
    if re.match(r" *\t", lines[-1]):
        return "; indent with spaces, not tabs"
    if lines[-1].startswith("```"):
        return "; remove the Markdown fence"
    for number, line in list(enumerate(lines, 1))[-2:]:
        if "\u00a0" in line:
            return f"; replace the no-break space on line {number} with a space"
    return ""


class _Builder:
    def __init__(self, events: Iterator[Any], depth_max: int, keeps_text: bool) -> None:
        self._events, self._depth_max, self._keeps_text = events, depth_max, keeps_text
        self._anchors: dict[str, tuple[Any, int]] = {}  # each value with its expanded size
        self._size = 0

    def build(self, event: Any, depth: int) -> Any:
        """Return the value that starts with this event."""
        before, mark = self._size, event.start_mark
        self._size += VALUE_CHARACTERS
        if isinstance(event, yaml.AliasEvent):
            if event.anchor not in self._anchors:
                raise YamlError(f"the alias *{event.anchor} refers to no earlier value", mark)
            value, size = self._anchors[event.anchor]
            self._size += size
            if self._size > EXPANDED_MAX:
                raise YamlError(f"aliases expand to more than {EXPANDED_MAX} characters", mark)
            return value
        if event.tag not in (None, "tag:yaml.org,2002:str"):
            raise YamlError(f"the tag {event.tag} is not supported", mark)
        if isinstance(event, yaml.ScalarEvent):
            self._size += len(event.value)
            is_text = event.style or event.tag or (self._keeps_text and event.value)
            value = event.value if is_text else _resolve(event.value)
        elif depth > self._depth_max:
            raise YamlError(f"the content is nested more than {self._depth_max} levels deep", mark)
        elif isinstance(event, yaml.SequenceStartEvent):
            value = [self.build(each, depth + 1) for each in self._children()]
        else:
            value = self._build_mapping(depth)
        if event.anchor:
            self._anchors[event.anchor] = (value, self._size - before)
        return value

    def _children(self) -> Iterator[Any]:
        while not isinstance(event := next(self._events), yaml.CollectionEndEvent):
            yield event

    def _build_mapping(self, depth: int) -> dict[str, Any]:
        own: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for key in self._children():
            if not isinstance(key, yaml.ScalarEvent):
                raise YamlError("a key must be text; quote it", key.start_mark)
            if key.value in own:
                raise YamlError(f"the key {key.value!r} appears twice", key.start_mark)
            self._size += len(key.value)
            value = self.build(next(self._events), depth + 1)
            if key.value != "<<" or key.style:
                own[key.value] = value
                continue
            for each in reversed(value if isinstance(value, list) else [value]):
                if not isinstance(each, dict):
                    raise YamlError("<< merges only mappings", key.start_mark)
                merged |= each
        return merged | own


def _resolve(text: str) -> Any:
    if text.lower() in _WORDS:
        return _WORDS[text.lower()]
    if _INTEGER.fullmatch(text):
        return int(text)
    return float(text) if _FLOAT.fullmatch(text) else text
