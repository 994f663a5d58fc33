"""Separate Quorate's arguments from the words of a command that the user wants to run."""

from typing import Any

from typer.core import TyperCommand, TyperOption


def count_own_arguments(command: Any, arguments: list[str], *, operands: int) -> int:
    """Return the number of arguments before `--` or before the first word of the user's command.

    The user's command follows `operands` positional arguments, such as the name of a task.
    """
    options = [each for each in command.params if isinstance(each, TyperOption)]
    with_value = {name for each in options if not each.is_flag for name in each.opts}
    index = 0
    while index < len(arguments) and (word := arguments[index]) != "--":
        if word.startswith("-") and word != "-":
            index += _needs_next_word(word, with_value)
        elif operands:
            operands -= 1
        else:
            break
        index += 1
    return min(index, len(arguments))


def _needs_next_word(word: str, with_value: set[str]) -> bool:
    if word.startswith("--"):
        return word in with_value
    # In a cluster such as `-dn`, the first option with a value takes the rest of the word.
    takes_value = [f"-{letter}" in with_value for letter in word[1:]]
    return takes_value[-1] and not any(takes_value[:-1])


class CommandAfterName(TyperCommand):
    """Parses `NAME COMMAND…`. Options may surround NAME, and end where COMMAND starts."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        end = count_own_arguments(self, args, operands=1)
        if args[end:] and args[end] != "--":
            args = [*args[:end], "--", *args[end:]]
        return super().parse_args(ctx, args)
