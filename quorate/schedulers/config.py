"""Read the file of `quorate scheduler`, and derive the flags of each kind's `serve` from it."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from protocol.parsing.addresses import is_host
from protocol.parsing.text_files import FileError, read_toml
from protocol.support.settings import ConfigError
from protocol.transport.sockets import format_address
from quorate.schedulers.kinds import KINDS, Kind

# The kinds need different values of these, so only a kind's table can set them.
PER_KIND = ("name",)
# These keys name a host at the top level. A kind's table can also give a port.
HOST_KEYS = ("listen", "advertise", "metrics")
PLURALS = {"roles": "role", "sla_coordinators": "sla_coordinator"}


class Setting(NamedTuple):
    """One flag's value, and the key in the file that gave it."""

    key: str
    value: Any


class KindConfig(NamedTuple):
    """An enabled kind and its settings. They have the flags' names, with `_` for `-`."""

    kind: Kind
    settings: dict[str, Setting]


def load_config(path: str) -> list[KindConfig]:
    """Return the enabled kinds. Their commands check the values. Raises: ConfigError."""
    try:
        return _enabled_kinds(read_toml(path))
    except FileError as error:
        raise ConfigError(str(error)) from None
    except ValueError as error:
        raise ConfigError(f"{path}: {error}") from None


def is_scheduler_config(keys: Iterable[str]) -> bool:
    """Return whether a file has a key that only the schedulers' file can have."""
    return not {"kinds", "roles", *KINDS}.isdisjoint(keys)


def _enabled_kinds(document: Mapping[str, Any]) -> list[KindConfig]:
    names = document.get("kinds", list(KINDS))
    choices = ", ".join(KINDS)
    if not isinstance(names, list) or not names:
        raise ValueError(f"kinds: expected a list of one or more of {choices}")
    for name in (*names, *(key for key, value in document.items() if isinstance(value, dict))):
        if not isinstance(name, str) or name not in KINDS:
            raise ValueError(f"{name!r} is not a kind of scheduler; the kinds are {choices}")
    for name in KINDS:
        if not isinstance(document.get(name, {}), dict):
            raise ValueError(f"{name}: expected a table, which begins with [{name}]")
    common = {key: value for key, value in document.items() if key not in ("kinds", *KINDS)}
    for key in PER_KIND:
        if key in common:
            raise ValueError(f"{key}: each kind needs its own; set it in a table such as [cron]")
    if not common.get("masters"):
        raise ValueError('masters: list the masters, as in masters = ["m1:7000"]')
    return [
        KindConfig(KINDS[name], _settings_of(KINDS[name], common, document.get(name, {})))
        for name in dict.fromkeys(names)
    ]


def _settings_of(
    kind: Kind, common: Mapping[str, Any], own: Mapping[str, Any]
) -> dict[str, Setting]:
    settings = {PLURALS.get(key, key): Setting(key, value) for key, value in common.items()}
    ports = {"listen": kind.port, "metrics": kind.metrics_port}
    for key in HOST_KEYS:
        host = common.get(key, "")
        if not isinstance(host, str) or (host and not is_host(host.strip("[]"))):
            raise ValueError(
                f"{key}: expected a host without a port; a table such as [cron] can give a port"
            )
        if host and key in ports:
            settings[key] = Setting(key, format_address(host.strip("[]"), ports[key]))
    for key, value in own.items():
        settings[PLURALS.get(key, key)] = Setting(f"{kind.name}.{key}", value)
    key, masters = settings["masters"]
    if isinstance(masters, list):
        settings["masters"] = Setting(key, ",".join(map(str, masters)))
    return settings
