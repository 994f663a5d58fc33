"""The master's configuration, read from a TOML file, flags and `--set key=value`."""

from collections.abc import Mapping, Sequence
from typing import Annotated, ClassVar, Literal

import msgspec

from master.core import snapshot
from protocol.support.settings import load_settings
from rlog.server.config import Count, MemberConfig, Seconds

SECOND_NS = 1_000_000_000


Fraction = Annotated[float, msgspec.Meta(ge=0, le=1)]


class MasterConfig(MemberConfig, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The settings of one master. Addresses have the form `host:port`."""

    NOUN: ClassVar[str] = "master"
    LOG_VERSION: ClassVar[int] = snapshot.VERSION
    RISK: ClassVar[str] = "start and kill tasks"

    # Directory that holds this master's copy of the replicated log and its snapshots.
    data_dir: str = "/var/lib/quorate/master"
    # Path of the file with the first administrator and join token, as `quorate init` writes it.
    # It is applied once, to a cluster that has never had access control, and enforces the rules.
    bootstrap: str = ""
    # Path of the file with the keys that encrypt tasks' secrets in the log. All masters need the
    # same keys. If empty, `quorate secret set` is refused.
    secrets_key: str = ""
    # The host:port on which a gateway process serves the web console and the Mesos APIs. If empty,
    # there is none.
    http: str = ""
    # The principal that Mesos clients without credentials act as. If empty, they must log in.
    http_anonymous: str = ""
    # Serve the Mesos APIs over plain HTTP even if the gateway otherwise requires HTTPS. The secrets
    # of Mesos clients then cross the network unencrypted.
    http_allow_plaintext: bool = False
    # The URL of the Prometheus server from which the console's capacity page reads its history.
    prometheus: str = ""
    # Seconds that an agent may be disconnected before the master marks it unreachable.
    agent_timeout_s: Seconds = 10.0
    # Largest fraction of the agents, in the cluster or in one zone, that may be disconnected at
    # once. Above it the mass-failure guard trips, and no agent there is marked unreachable.
    absent_fraction_max: Fraction = 0.33
    # Sustained limit on the number of agents marked unreachable or removed per minute.
    removals_per_min: Count = 60
    # Name of the agent attribute that identifies an agent's zone for the mass-failure guard.
    zone_attribute: str = "zone"
    # Region of the masters. An agent whose `region` attribute names another region is offered only
    # to region-aware frameworks. If empty, all agents count as local.
    region: str = ""
    # Order in which roles and frameworks receive offers: "drf" (lowest weighted dominant share
    # first) or "random" (weighted random order).
    sorter: Literal["drf", "random"] = "drf"
    # Names of resources that are ignored when dominant shares are computed.
    fairness_excludes: tuple[str, ...] = ()
    # Names of scarce resources, such as gpus. An agent that has one is offered only to frameworks
    # that request that resource.
    scarce_resources: tuple[str, ...] = ()
    # Seconds after which the master rescinds an unanswered offer.
    offer_timeout_s: Seconds = 60.0
    # Seconds after which an unanswered, unrequested offer is rescinded if another framework has
    # requested its resources.
    offer_yield_s: Seconds = 2.0
    # Seconds after which an unanswered, unrequested offer is rescinded if another framework that
    # could use it holds no offers.
    offer_turn_s: Seconds = 10.0
    # Seconds for which freed resources are first held for a large task that is next in the
    # fair-share order. 0 disables holds.
    hold_s: Annotated[float, msgspec.Meta(ge=0, le=86_400)] = 15.0
    # Seconds between a task's preemption notice and its kill.
    reclaim_grace_s: Seconds = 10.0
    # Days for which this master keeps ended tasks in its task history. 0 disables the history.
    history_days: Annotated[float, msgspec.Meta(ge=0, le=3650)] = 30.0
    # Maximum size in bytes of the task history. Above it, the oldest ended tasks are deleted.
    history_bytes_max: Annotated[int, msgspec.Meta(ge=1 << 20, le=1 << 40)] = 1 << 30

    @property
    def agent_timeout_ns(self) -> int:
        return int(self.agent_timeout_s * SECOND_NS)

    @property
    def offer_timeout_ns(self) -> int:
        return int(self.offer_timeout_s * SECOND_NS)

    @property
    def offer_yield_ns(self) -> int:
        return int(self.offer_yield_s * SECOND_NS)

    @property
    def reclaim_grace_ns(self) -> int:
        return int(self.reclaim_grace_s * SECOND_NS)


def load_config(
    path: str = "", flags: Mapping[str, object] | None = None, settings: Sequence[str] = ()
) -> MasterConfig:
    """Load the configuration file, then apply `flags`, then the `key=value` overrides.

    Raises: ConfigError, which names the file, the key and the valid values.
    """
    return load_settings(MasterConfig, path, flags or {}, settings).checked()
