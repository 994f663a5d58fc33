"""A framework's identity and the settings with which it subscribes to the masters."""

import os
import socket
from dataclasses import dataclass, field
from typing import Any

from protocol import contexts
from protocol.credentials import Credentials, load_credentials
from protocol.messages.framework import (
    OfferFilter,
    Revocable,
    Subscribe,
)
from protocol.messages.link import LinkRole
from protocol.messages.values import Label
from protocol.parsing.addresses import split_addresses
from protocol.security.handshake import LinkIdentity

DEFAULT_MASTERS = "127.0.0.1:7000"


class _OmittedMasters(str):
    """The default address, which can be told from an equal one that the caller passed."""

    __slots__ = ()


class _OmittedCredentials(Credentials):
    """The default credentials, which can be told from insecure ones that the caller passed."""

    __slots__ = ()


_NO_MASTERS = _OmittedMasters(DEFAULT_MASTERS)


@dataclass(frozen=True, slots=True)
class Framework:
    """A framework's identity and connection settings. Mesos calls this `FrameworkInfo`.

    - `name`: the name that the command line shows.
    - `masters`: the masters' addresses, as comma-separated `host:port` pairs.
    - `roles`: the roles in which the framework receives offers.
    - `user`: the default Unix user of its tasks. If it is empty, the agent chooses the user.
    - `failover_timeout_s`: how long the framework and its tasks remain while no scheduler is
      connected.
    - `framework_id`, `token`: pass the ID or the token of an earlier run to take over that
      framework and its tasks. The default token is random.
    - `cluster`: the expected cluster name. If it is empty, any cluster is accepted.
    - `principal`, `credentials`: the identity and the secrets for authentication. The default
      principal is the first one that may act as a framework.
    - `labels`: key-value pairs that describe the framework.
    - `capabilities`: the names of features that it declares. The masters only list them.
    - `web_url`: the http or https address of its own web page.
    - `opaque`: up to 64 KiB that the masters store and list with it, but do not interpret.
    - `filters`: if a role has filters, an offer in that role must match one of them.
    - `revocable`: whether the framework receives revocable resources.
    - `is_region_aware`: whether it also receives offers from agents outside the masters' region.
    - `epoch`: a fencing token for replicated schedulers, usually `Leadership.token`. The masters
      reject a scheduler whose epoch is older than one that has already subscribed.

    If both `masters` and `credentials` are omitted, they come from the context that `quorate login`
    has stored. Without one, the framework connects to the local master without authentication.
    """

    name: str
    masters: str = _NO_MASTERS
    roles: tuple[str, ...] = ("default",)
    user: str = ""
    failover_timeout_s: float = 0.0
    framework_id: str = ""
    token: str = ""
    cluster: str = ""
    principal: str = ""
    credentials: Credentials = field(default_factory=_OmittedCredentials.insecure, repr=False)
    labels: tuple[Label, ...] = ()
    filters: tuple[OfferFilter, ...] = ()
    revocable: Revocable = Revocable.REFUSED
    is_region_aware: bool = False
    epoch: int = 0
    capabilities: tuple[str, ...] = ()
    web_url: str = ""
    opaque: bytes = b""

    def __post_init__(self) -> None:
        if self.masters is not _NO_MASTERS:
            return
        is_omitted = isinstance(self.credentials, _OmittedCredentials)
        context = contexts.find_context() if is_omitted else None
        masters = ",".join(context.masters) if context else DEFAULT_MASTERS
        object.__setattr__(self, "masters", masters)
        if context is not None:
            object.__setattr__(self, "credentials", load_credentials(context.credentials))

    @classmethod
    def from_environment(cls, name: str, **fields: Any) -> "Framework":
        """Return a framework for the cluster in `QUORATE_MASTERS` and `QUORATE_CREDENTIALS`.

        Without these variables, the stored context applies. `fields` override all of them.

        Raises: ValueError for an unusable credentials file, or QuorateError for such a context.
        """
        masters = os.environ.get("QUORATE_MASTERS", "")
        path = os.environ.get("QUORATE_CREDENTIALS", "")
        if "masters" in fields:  # The environment's secret belongs to the environment's cluster.
            return cls(name, **fields)
        if (masters or path) and (context := contexts.find_context(split_addresses(masters))):
            masters, path = masters or ",".join(context.masters), path or context.credentials
        if masters:
            fields["masters"] = masters
        if path and "credentials" not in fields:
            fields["credentials"] = load_credentials(path)
        return cls(name, **fields)

    @property
    def addresses(self) -> tuple[str, ...]:
        """The masters' addresses as a tuple."""
        return split_addresses(self.masters)

    def subscribe(self, call: int, framework_id: str, token: str) -> Subscribe:
        """Internal: build the subscribe call for this framework."""
        return Subscribe(
            call=call,
            framework_id=framework_id,
            token=token,
            name=self.name,
            user=self.user,
            hostname=socket.gethostname(),
            roles=self.roles,
            failover_timeout_ns=int(self.failover_timeout_s * 1e9),
            labels=self.labels,
            filters=self.filters,
            takes_inverse=True,
            revocable=self.revocable,
            is_region_aware=self.is_region_aware,
            epoch=self.epoch,
            capabilities=self.capabilities,
            web_url=self.web_url,
            opaque=self.opaque,
        )

    def identify(self) -> LinkIdentity:
        """Internal: return the identity for the handshake with the masters.

        Raises: ValueError if the credentials hold no secret for a framework.
        """
        name = f"{self.name}:{os.getpid()}"
        principal = self.principal or self.credentials.principal_for(LinkRole.FRAMEWORK)
        return LinkIdentity(LinkRole.FRAMEWORK, name, principal, self.credentials, self.cluster)


def load_secrets(path: str, *, is_insecure: bool) -> Credentials:
    """Load the credentials that the command line names.

    Raises: ValueError if there is no credentials file and `is_insecure` is false.
    """
    if is_insecure:
        return Credentials.insecure()
    if not path:
        raise ValueError(
            "no credentials: pass --credentials FILE (or set QUORATE_CREDENTIALS), or store them "
            "with `quorate login`, or pass --insecure if the masters run without authentication; "
            "`quorate dev` starts a cluster that needs neither"
        )
    return load_credentials(path)
