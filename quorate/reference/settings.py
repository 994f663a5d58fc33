"""The reference page of the daemons' settings."""

import json
import typing
from collections.abc import Iterator

import msgspec

from agent.config import AgentConfig
from master.config import MasterConfig
from quorate.reference.markdown import field_comments, table
from rlog.standalone.config import StandaloneConfig

DAEMONS: dict[str, type[msgspec.Struct]] = {
    "master": MasterConfig,
    "agent": AgentConfig,
    "rlog": StandaloneConfig,
}


def render() -> Iterator[str]:
    """Yield the blocks of the page."""
    yield "# Settings"
    yield (
        "A daemon reads its settings from the TOML file given with `--config`. Flags override the\n"
        "file, and `--set KEY=VALUE` overrides both. Unknown keys are refused."
    )
    for name, kind in DAEMONS.items():
        yield f"## `quorate {name}`"
        yield table(("Setting", "Default", "Description"), _rows(kind))


def _rows(kind: type[msgspec.Struct]) -> Iterator[tuple[str, str, str]]:
    comments, defaults = field_comments(kind), kind()
    for field in msgspec.structs.fields(kind):
        text = comments[field.name]
        if typing.get_origin(field.type) is typing.Literal:
            text += f" Values: {', '.join(f'`{each}`' for each in typing.get_args(field.type))}."
        default = json.dumps(msgspec.to_builtins(getattr(defaults, field.name)))
        yield f"`{field.encode_name}`", f"`{default}`", text
