"""Describes the daemons' settings by running each daemon until it has parsed them."""

import json
import typing

import msgspec

from .commands import intercept

DAEMONS = ("agent", "master", "rlog")


def parse_settings(programs, daemon, arguments):
    """Return the settings that a daemon reads from these arguments; None if it rejects them."""
    parser = programs[f"quorate {daemon}"]

    def start():
        try:
            parser.main(arguments, standalone_mode=False)
        except SystemExit:
            return

    return intercept(msgspec, "convert", msgspec.convert, start)


def describe_settings(programs):
    """Return the default of each setting as JSON, followed by its other choices."""
    described = {}
    for daemon in DAEMONS:
        defaults = parse_settings(programs, daemon, [])
        for field in msgspec.structs.fields(defaults):
            default = getattr(defaults, field.name)
            is_choice = typing.get_origin(field.type) is typing.Literal
            values = (
                dict.fromkeys([default, *typing.get_args(field.type)]) if is_choice else [default]
            )
            described[f"{daemon} {field.encode_name}"] = [
                json.dumps(value, separators=(",", ":")) for value in values
            ]
    return described
