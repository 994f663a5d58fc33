"""Find the line of a field in a definition file that has already been parsed successfully."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Any

import yaml

Key = str | int
_STEP = re.compile(r"[(\[](\d+)[)\]]|([^/.()\[\]$]+)")
_TOML_HEADER = re.compile(r"\s*(\[\[?)([^\[\]]+)\]\]?\s*(#.*)?")
_TOML_KEY = re.compile(r"""\s*([\w."' -]+?)\s*=""")


def find_line(text: str, form: str, path: str) -> int:
    """Return the line of a field such as `/checks(0)/path` or `$.checks[0].path`.

    For a field that is absent, it is the line of the nearest enclosing value. 0: not known.
    """
    keys: list[Key] = [name or int(index) for index, name in _STEP.findall(path)]
    if form == "toml":
        return _find_in_toml(text, keys)
    try:
        # JSON is YAML, except that YAML does not allow tabs for indentation.
        source = text.replace("\t", " ") if form == "json" else text
        nodes = yaml.compose_all(source, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
        documents = [each for each in nodes if each.value != ""]
    except yaml.YAMLError:
        return 0
    if not documents:
        return 0
    node = documents[0]
    if len(documents) > 1:
        node = yaml.SequenceNode("", documents, node.start_mark, node.end_mark)
    mark = node.start_mark
    for key in keys:
        if (found := _child(node, key)) is None:
            break
        mark, node = found
    return int(mark.line) + 1


def _child(node: Any, key: Key) -> tuple[Any, Any] | None:
    """Return the position and the node of a child, including one that `<<` has merged."""
    if isinstance(node, yaml.SequenceNode) and isinstance(key, int) and key < len(node.value):
        return node.value[key].start_mark, node.value[key]
    queue, seen = [node], set()
    for mapping in queue:  # The queue grows with the merged mappings.
        if not isinstance(mapping, yaml.MappingNode) or id(mapping) in seen:
            continue
        seen.add(id(mapping))
        for name, value in mapping.value:
            if name.value == key:
                return name.start_mark, value
            if name.value == "<<":
                queue += value.value if isinstance(value, yaml.SequenceNode) else [value]
    return None


def _find_in_toml(text: str, keys: Sequence[Key]) -> int:
    """Return the first line of the header or assignment that shares the most keys with the path."""
    best, line_number, is_in_string = 0, 1, False
    table: list[Key] = []
    arrays: Counter[tuple[Key, ...]] = Counter()  # the number of tables in each array so far
    for number, line in enumerate(text.split("\n"), 1):
        place: list[Key] = []
        if not is_in_string and (header := _TOML_HEADER.fullmatch(line)):
            table, names = [], _split_key(header[2])
            for depth, name in enumerate(names, 1):
                table.append(name)
                if header[1] == "[[" and depth == len(names):
                    arrays[tuple(table)] += 1
                if count := arrays[tuple(table)]:
                    table.append(count - 1)
            place = table
        elif not is_in_string and (assignment := _TOML_KEY.match(line)):
            place = [*table, *_split_key(assignment[1])]
        is_in_string ^= (line.count('"""') + line.count("'''")) % 2 == 1
        shared = min(len(place), len(keys))
        if shared > best and place[:shared] == list(keys[:shared]):
            best, line_number = shared, number
    return line_number


def _split_key(text: str) -> list[str]:
    return [each.strip().strip("\"'") for each in text.split(".")]
