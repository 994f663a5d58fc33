"""What an operator may set of a log by itself: one TOML file, flags, and `--set key=value`."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from protocol.support.settings import load_settings
from rlog.server.config import MemberConfig
from rlog.standalone.core import versions


class LoneConfig(MemberConfig, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One member's settings. Addresses are `host:port`."""

    NOUN: ClassVar[str] = "member"
    LOG_VERSION: ClassVar[int] = versions.VERSION
    RISK: ClassVar[str] = "read and change all that is kept"

    listen: str = "127.0.0.1:7100"
    data_dir: str = "/var/lib/quorate/rlog"
    cluster: str = "rlog"


def load_config(
    path: str = "", flags: Mapping[str, object] | None = None, settings: Sequence[str] = ()
) -> LoneConfig:
    """Return the settings of a file, changed by flags, changed by `key=value` settings.

    Raises: ConfigError, naming the file, the key and what would be right.
    """
    return load_settings(LoneConfig, path, flags or {}, settings).checked()
