"""The settings that a master and a standalone log member share, and their validation."""

from typing import Annotated, ClassVar, Literal, Self

import msgspec

from protocol.credentials import Credentials
from protocol.parsing.addresses import parse_address
from protocol.security.tls_config import TlsConfig
from protocol.support.fd_limit import bound_connections
from protocol.support.settings import ConfigError
from protocol.transport.server import ServerConfig
from rlog.config import LogConfig
from rlog.core.versions import FIRST
from rlog.kv.records import SpaceLimits

# The election timeout backs off to at most 4 times its setting (2 s by default), which covers the
# stalls of an overloaded host.
ELECTION_BACKOFF_MAX = 4

Seconds = Annotated[float, msgspec.Meta(gt=0, le=86_400)]

Count = Annotated[int, msgspec.Meta(ge=1, le=1_000_000)]
Bytes = Annotated[int, msgspec.Meta(ge=1 << 10, le=1 << 40)]


class MemberConfig(TlsConfig, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Settings of one member of a replicated log. Addresses have the form `host:port`."""

    NOUN: ClassVar[str] = "member"
    LOG_VERSION: ClassVar[int] = FIRST  # The newest log format that this member supports.
    RISK: ClassVar[str] = "read and change everything"  # Used in the warning about --insecure.

    # The host:port on which the server accepts connections from peers and clients.
    listen: str = "127.0.0.1:7000"
    # The host:port at which peers reach this member; it is also the member's name in the cluster.
    # If empty, `listen` is used.
    advertise: str = ""
    # The addresses of all initial members of a new cluster, including this one. If both `peers` and
    # `join` are empty, this member forms a cluster of one.
    peers: tuple[str, ...] = ()
    # The addresses of the members of an existing cluster. This member waits until `quorate master
    # add` adds it. Cannot be combined with `peers`.
    join: tuple[str, ...] = ()
    # The directory that stores the replicated log and its snapshots.
    data_dir: str = ""
    # The name of the cluster. A peer or client that gives a different name is refused.
    cluster: str = "quorate"
    # The path of the credentials file, which has one `principal secret [role,…]` per line. Exactly
    # one of `credentials` and `insecure` must be set.
    credentials: str = ""
    # Disable authentication, so that any client that reaches the port has full access. For local
    # testing only.
    insecure: bool = False
    # The principal as which this member authenticates to its peers. If empty, the first principal
    # in the credentials file that has the role `replica` is used.
    principal: str = ""
    # How to handle a damaged data file at startup. `auto` quarantines the file and restores the log
    # from the other members; `refuse` exits with an error.
    repair: Literal["auto", "refuse"] = "auto"
    # The directory for scheduled backups of this member's log. If empty, none are taken.
    backup_dir: str = ""
    # The number of seconds between scheduled backups.
    backup_interval_s: Annotated[float, msgspec.Meta(ge=1, le=366 * 86_400)] = 3600.0
    # The number of scheduled backups to keep. Older backups of this member are deleted.
    backups_kept: Count = 24
    # The host:port on which to serve Prometheus metrics, `/health` and `/ready`. If empty, they are
    # not served.
    metrics: str = ""
    # The format of log lines: `console` for people or `json` for log collectors.
    log_format: Literal["console", "json"] = "console"
    # The lowest severity that is logged: `debug`, `info`, `warning` or `error`.
    log_level: Literal["debug", "info", "warning", "error"] = "info"
    # The Raft election timeout: the minimum number of seconds without contact from the leader
    # before a follower starts an election.
    election_timeout_s: Seconds = 0.5
    # The number of seconds between keepalive pings on an idle connection.
    heartbeat_s: Seconds = 2.0
    # Close a connection after this many seconds without receiving a frame. Must be at least twice
    # `heartbeat_s`.
    silence_s: Seconds = 8.0
    # The maximum number of open connections. The effective limit is at most 80% of the process's
    # file descriptor limit.
    connections_max: Count = 16_384
    # The maximum number of open connections from one IP address.
    connections_per_ip_max: Count = 4096
    # The maximum rate of key-value requests per principal, per second. Bursts of twice this number
    # are allowed.
    requests_per_s_max: Count = 2000
    # The maximum number of keys and journal records in one principal's key-value requests per
    # second. Bursts of twice this number are allowed.
    operations_per_s_max: Count = 10_000
    # The maximum number of spaces (key-value namespaces) that one principal may own.
    spaces_max: Count = 1000
    # The maximum total number of keys in all spaces of one principal.
    principal_keys_max: Count = 100_000
    # The maximum total size in bytes of keys, values and journal records in all spaces of one
    # principal.
    principal_bytes_max: Bytes = 256 << 20
    # The bytes by which schedulers and replicated objects may exceed `principal_bytes_max`, so that
    # they can start, record statuses and delete while the quota is exhausted.
    principal_reserve_bytes: Bytes = 256 << 20
    # The maximum size in bytes of one scheduler's stored state, before compression. It applies in
    # place of `space_bytes_max`.
    scheduler_bytes_max: Bytes = 192 << 20
    # The maximum number of keys in one space.
    space_keys_max: Count = 10_000
    # The maximum total size in bytes of keys, values and journal records in one space.
    space_bytes_max: Bytes = 16 << 20
    # The maximum number of leases in one space.
    space_leases_max: Count = 100
    # The maximum number of journals in one space.
    space_journals_max: Count = 100

    @property
    def name(self) -> str:
        """The address by which peers identify this member."""
        return self.advertise or self.listen

    @property
    def voters(self) -> tuple[str, ...]:
        """The initial voters of the log. Empty if this member joins an existing log."""
        return () if self.join else self.peers or (self.name,)

    @property
    def log(self) -> LogConfig:
        """The configuration of the replicated log."""
        return LogConfig(
            name=self.name,
            voters=self.voters,
            directory=self.data_dir,
            cluster=self.cluster,
            election_timeout_s=self.election_timeout_s,
            election_backoff_max=ELECTION_BACKOFF_MAX,
            join=self.join,
            version=self.LOG_VERSION,
            noun=self.NOUN,
        )

    @property
    def space_limits(self) -> SpaceLimits:
        """The limits of the key-value store."""
        return SpaceLimits(
            spaces_max=self.spaces_max,
            owner_keys_max=self.principal_keys_max,
            owner_bytes_max=self.principal_bytes_max,
            owner_reserve_bytes=self.principal_reserve_bytes,
            scheduler_bytes_max=self.scheduler_bytes_max,
            keys_max=self.space_keys_max,
            bytes_max=self.space_bytes_max,
            leases_max=self.space_leases_max,
            journals_max=self.space_journals_max,
        )

    def server(self, credentials: Credentials) -> ServerConfig:
        """Return the configuration of the network server."""
        return ServerConfig(
            name=self.name,
            cluster=self.cluster,
            credentials=credentials,
            is_insecure=self.insecure,
            heartbeat_s=self.heartbeat_s,
            silence_s=self.silence_s,
            connections_max=bound_connections(self.connections_max),
            connections_per_ip_max=self.connections_per_ip_max,
        )

    def checked(self) -> Self:
        """Validate the combination of settings and return this configuration.

        Raises: ConfigError.
        """
        for problem in _problems(self):
            raise ConfigError(problem)
        return self

    def warnings(self) -> tuple[str, ...]:
        """Return warnings about settings that are valid but probably unintended."""
        found = []
        if self.peers and len(self.peers) % 2 == 0:
            found.append(
                f"peers: {len(self.peers)} {self.NOUN}s tolerate no more failures "
                f"than {len(self.peers) - 1}; use an odd number"
            )
        if self.insecure and not _is_loopback(self.listen):
            found.append(
                f"insecure: any client that reaches {self.listen} can {self.RISK}; "
                "set --credentials"
            )
        return tuple(found)


def _problems(config: MemberConfig) -> list[str]:
    found, noun = config.tls_problems(), config.NOUN
    for key in ("listen", "advertise", "metrics"):
        if getattr(config, key):
            found += _bad_address(key, getattr(config, key))
    for key in ("peers", "join"):
        for peer in getattr(config, key):
            found += _bad_address(key, peer)
    if config.peers and config.join:
        found.append("join: use either --peers to create a cluster or --join to join one")
    if config.name in config.join:
        found.append(f"join: {config.name} is this {noun}; list only existing members")
    if not config.listen:
        found.append("listen: must be host:port")
    if not found and parse_address(config.name)[0] in ("0.0.0.0", "::"):  # noqa: S104
        found.append(f"listen: peers cannot connect to {config.name}; set --advertise")
    if config.peers and config.name not in config.peers:
        found.append(
            f"peers: {', '.join(config.peers)} does not include this {noun} ({config.name}); "
            "add it or set --advertise"
        )
    if len(set(config.peers)) != len(config.peers):
        found.append(f"peers: a {noun} is listed twice")
    if bool(config.credentials) == config.insecure:
        found.append(
            "credentials: pass either --credentials FILE or, for local testing, --insecure"
        )
    if config.silence_s < 2 * config.heartbeat_s:
        found.append(f"silence_s: must be at least twice heartbeat_s ({config.heartbeat_s:g})")
    return found


def _bad_address(key: str, address: str) -> list[str]:
    try:
        parse_address(address)
    except ValueError as error:
        return [f"{key}: {error}"]
    return []


def _is_loopback(address: str) -> bool:
    host = parse_address(address)[0]
    return host.startswith("127.") or host in ("localhost", "::1")
