"""Translates the spellings of MPICH's and Open MPI's mpirun to the options of `quorate mpirun`."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from typer.core import TyperCommand, TyperOption

from protocol.parsing.numbers import is_integer
from quorate.cli.target import MisuseError

# Both implementations accept long options with one dash or two, so these names have none.
RANKS = ("n", "np", "c")
SYNONYMS = {
    **dict.fromkeys(RANKS, "--ranks"),
    **dict.fromkeys(("ppn", "npernode", "N"), "--per-agent"),
    **dict.fromkeys(("host", "H"), "--hosts"),
    **dict.fromkeys(("l", "prepend-rank"), "--tag-output"),
    "prefix": "--home",
    "wd": "--wdir",
    "x": "--env",
}
# The options that are passed on to mpiexec, with their numbers of values.
PASSED_ON = {
    **dict.fromkeys(("mca", "gmca", "prtemca", "pmixmca"), 2),
    **dict.fromkeys(("bind-to", "map-by", "rank-by", "iface"), 1),
    **dict.fromkeys(("report-bindings", "display-map", "print-all-exitcodes"), 0),
    "use-hwthread-cpus": 0,
}
IGNORED = ("oversubscribe", "allow-run-as-root")
HOST_FILES = ("f", "hostfile", "machinefile")
# Open MPI's spelling of --per-agent. The cluster must know it in order to choose the agents.
PER_NODE = re.compile(r"ppr:(?P<ranks>[0-9]+):node(?P<modifiers>:.*)?", re.IGNORECASE)


class MpirunCommand(TyperCommand):
    """A command whose options end at the program, and have all the spellings of mpirun."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        options = (each for each in self.params if isinstance(each, TyperOption))
        counts = {name: int(not each.is_flag) for each in options for name in each.opts}
        return super().parse_args(ctx, args if ctx.resilient_parsing else translate(args, counts))


def translate(arguments: Sequence[str], value_counts: Mapping[str, int]) -> list[str]:
    """Return the arguments with the command's own option names. Raises: MisuseError."""
    rest, translated = list(arguments), []
    while rest and rest[0].startswith("-") and rest[0] not in ("-", "--"):
        flag, has_value, value = rest.pop(0).partition("=")
        rest[:0] = [value] if has_value else []
        name = flag.lstrip("-")
        own = SYNONYMS.get(name, f"--{name}")
        if name in HOST_FILES:
            raise MisuseError(
                f"{flag} is not supported, because the cluster chooses the agents; "
                "restrict them with --hosts or --constraint"
            )
        if name == "map-by" and rest and (mapping := PER_NODE.fullmatch(rest[0])):
            translated += ["--per-agent", mapping["ranks"]]
            if not mapping["modifiers"]:
                rest.pop(0)
                continue
        if name == "genv" or flag == "-env":
            words = _take(rest, flag, 1 if rest and "=" in rest[0] else 2)
            translated += ["--env", "=".join(words)]
        elif name in PASSED_ON:
            words = [flag, *_take(rest, flag, PASSED_ON[name])]
            translated += [f"--mpi-option={each}" for each in words]
        elif own in value_counts:
            translated += [own, *_take(rest, flag, value_counts[own])]
        elif name not in IGNORED:
            translated.append(flag)  # The parser reports it, or knows a form such as -n4.
    return [*translated, *rest]


def split_programs(ranks: int, words: Sequence[str]) -> list[tuple[int, tuple[str, ...]]]:
    """Split `A : -n 2 B` into each program's number of ranks and command. Raises: MisuseError."""
    sections: list[list[str]] = [[]]
    for word in words:
        if word == ":":
            sections.append([])
        else:
            sections[-1].append(word)
    programs = [(ranks, tuple(sections[0]))]
    for section in sections[1:]:
        match section:
            case [flag, count, *command] if flag[:1] == "-" and flag.lstrip("-") in RANKS:
                if not is_integer(count) or int(count) < 1:
                    raise MisuseError(f"{flag} {count!r}: the number of ranks must be at least 1")
                programs.append((int(count), tuple(command)))
            case _:
                programs.append((1, tuple(section)))
    for _, program in programs:
        if not any(program[:1]):
            raise MisuseError("no program: name one, as in: quorate mpirun -n 4 ./program")
        if program[0].startswith("-"):
            raise MisuseError(f"{program[0]} must precede the first program; only -n may follow :")
    return programs


def parse_hosts(text: str, per_agent: int) -> tuple[list[str], int]:
    """Return the names in `a,b` or `a:2,b:2`, and the ranks per agent. Raises: MisuseError."""
    entries = [each.strip().partition(":") for each in text.split(",") if each.strip()]
    counts = {count for _, _, count in entries}
    names = [name for name, _, _ in entries]
    if counts <= {""}:
        return names, per_agent
    count = counts.pop()
    if counts or not is_integer(count) or int(count) < 1:
        raise MisuseError(f"--hosts {text!r}: give every host the same number of ranks, or none")
    return names, per_agent or int(count)


def _take(rest: list[str], flag: str, count: int) -> list[str]:
    if len(rest) < count:
        raise MisuseError(f"{flag} needs {'a value' if count == 1 else f'{count} values'}")
    return [rest.pop(0) for _ in range(count)]
