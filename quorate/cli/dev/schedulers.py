"""The configuration of `quorate scheduler` in an embedded cluster."""

import json
from collections.abc import Mapping
from typing import NamedTuple

from quorate.cli.commands.deploy.plan import SCHEDULER
from quorate.cli.target import Target


class Addresses(NamedTuple):
    """The listeners of one scheduler. `metrics` is empty if it has none."""

    http: str
    metrics: str


def format_config(target: Target, addresses: Mapping[str, Addresses]) -> str:
    """Return the file that enables the kinds in `addresses`."""
    common = {
        "masters": target.masters,
        "credentials": target.credentials,
        "principal": SCHEDULER,
        "kinds": list(addresses),
    }
    lines = [f"{key} = {json.dumps(value, ensure_ascii=False)}" for key, value in common.items()]
    for name, each in addresses.items():
        lines += ["", f"[{name}]", f'listen = "{each.http}"', f'metrics = "{each.metrics}"']
    return "\n".join(lines) + "\n"
