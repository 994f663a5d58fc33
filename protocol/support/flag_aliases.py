"""Keep the old spellings of renamed command-line flags working, hidden from `--help`."""

import copy
from collections.abc import Mapping
from typing import Any

from typer.core import TyperCommand, TyperOption


def with_hidden_aliases(aliases: Mapping[str, str]) -> type[TyperCommand]:
    """Return a class for `Typer.command(cls=...)`. `aliases` maps each flag to its old spelling.

    An alias is a hidden copy of the option that sets the same parameter. The values of a
    repeatable option are therefore collected in order, whichever spellings are used.
    """

    class CommandWithAliases(TyperCommand):
        def __init__(self, *args: Any, **kwargs: Any) -> None:
            super().__init__(*args, **kwargs)
            for option in tuple(self.params):
                if isinstance(option, TyperOption) and aliases.keys() & option.opts:
                    alias = copy.copy(option)
                    alias.opts = [aliases[name] for name in option.opts if name in aliases]
                    alias.secondary_opts = [aliases[name] for name in option.secondary_opts]
                    alias.hidden = True
                    self.params.append(alias)

    return CommandWithAliases
