"""Warn about resource names and attributes that no agent has, which are usually misspelled."""

import difflib
import sys
from collections.abc import Iterable, Mapping

from protocol.messages.operator import ListAgents
from protocol.resources import KINDS
from quorate.cli.client import fetch_list, run
from quorate.cli.target import Target


def warn_of_unknown_resources(target: Target, names: Iterable[str]) -> None:
    """Warn about each custom resource that no agent offers. An agent may add it later."""
    custom = set(names) - KINDS.keys()
    if not custom:
        return
    agents = run(fetch_list(target, ListAgents()))
    known = {*KINDS, *(name for agent in agents for name in agent.total.quantities)}
    for name in sorted(custom - known):
        near = difflib.get_close_matches(name.lower(), sorted(known), 1)
        hint = f"; did you mean {near[0]}?" if near else ""
        sys.stderr.write(f"quorate: warning: no agent offers a resource named {name}{hint}\n")


def warn_of_unknown_attributes(target: Target, wanted: Mapping[str, str]) -> None:
    """Warn about each attribute value that no agent has."""
    if not wanted:
        return
    agents = run(fetch_list(target, ListAgents()))
    known = {(each.name, each.value) for agent in agents for each in agent.attributes}
    for name, value in sorted(wanted.items() - known):
        sys.stderr.write(f"quorate: warning: no agent has the attribute {name}:{value}\n")
