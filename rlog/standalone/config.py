"""Settings of a standalone log member (`quorate rlog`)."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from protocol.support.settings import load_settings
from rlog.server.config import MemberConfig
from rlog.standalone.core import versions


class StandaloneConfig(MemberConfig, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Settings of one member of a standalone log. Addresses have the form `host:port`."""

    NOUN: ClassVar[str] = "member"
    LOG_VERSION: ClassVar[int] = versions.VERSION
    RISK: ClassVar[str] = "read and change all stored data"

    # The host:port on which the server accepts connections from peers and clients.
    listen: str = "127.0.0.1:7100"
    # The directory that stores the replicated log and its snapshots.
    data_dir: str = "/var/lib/quorate/rlog"
    # The name of the cluster. A peer or client that gives a different name is refused.
    cluster: str = "rlog"


def load_config(
    path: str = "", flags: Mapping[str, object] | None = None, settings: Sequence[str] = ()
) -> StandaloneConfig:
    """Load the settings from a TOML file, overridden by flags and then by `key=value` pairs.

    Raises: ConfigError, which names the file, the key and the expected value.
    """
    return load_settings(StandaloneConfig, path, flags or {}, settings).checked()
