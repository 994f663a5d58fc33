"""Parse Marathon's label selectors, such as `tier==web,env in (prod, test)`."""

import re
from collections.abc import Callable, Mapping

from schedulers.services.errors import Invalid

CHARACTERS_MAX = 1000
_WORD = r"(?:\\.|[^\s\\,()=!])++"
_TERM = re.compile(
    rf"\s*(?P<name>{_WORD})\s*(?:(?P<sign>==|!=)\s*(?P<value>{_WORD})"
    r"|(?P<set>in|notin)\s*\((?P<values>(?:\\.|[^\\()])*+)\))?\s*(?:,|\Z)"
)


def parse_selector(text: str) -> Callable[[Mapping[str, str]], bool]:
    """Return a test of labels. Each term requires its label to exist. Raises: Invalid."""
    terms: list[tuple[str, set[str], bool]] = []
    position = 0
    while position < len(text):
        found = _TERM.match(text, position) if len(text) <= CHARACTERS_MAX else None
        if found is None:
            raise Invalid("/label", "expected terms such as a, a==b, a!=b, a in (b,c), a notin (b)")
        words = re.findall(_WORD, found["value"] or found["values"] or "")
        is_wanted = found["sign"] == "==" or found["set"] == "in"
        terms.append((_unescape(found["name"]), set(map(_unescape, words)), is_wanted))
        position = found.end()
    return lambda labels: all(
        name in labels and (labels[name] in values) == is_wanted
        for name, values, is_wanted in terms
    )


def _unescape(word: str) -> str:
    return re.sub(r"\\(.)", r"\1", word)
