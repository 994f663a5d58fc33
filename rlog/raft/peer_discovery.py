"""Decide which peers a member accepts, including before its log names any members."""

from typing import Protocol

import structlog

from rlog.config import LogConfig
from rlog.raft.membership import MEMBERS_MAX, Configuration

log = structlog.get_logger()


class MembershipSource(Protocol):
    """The membership according to the local log."""

    @property
    def configuration(self) -> Configuration:
        """The configuration in force in the local log."""

    @property
    def cluster_id(self) -> str:
        """The cluster id. While it is empty, the local log may be empty or far out of date."""


class PeerDiscovery:
    """The peers that one member accepts connections from.

    A member without a cluster id is new or recovering, and the current leader may have joined after
    its list of peers was written. It therefore asks the configured peers (the seeds) for the
    current members. It trusts the members that they report, and in turn the members that those
    report, because all seeds may have been replaced. It accepts no other peer.
    """

    def __init__(self, config: LogConfig, source: MembershipSource) -> None:
        self._config = config
        self._source = source
        self._discovered: tuple[str, ...] = ()

    @property
    def seeds(self) -> tuple[str, ...]:
        """The peers named in the settings."""
        config = self._config
        return tuple(name for name in (*config.voters, *config.join) if name != config.name)

    @property
    def trusted(self) -> tuple[str, ...]:
        """The peers whose member lists are accepted: the seeds and the discovered members."""
        discovered = (name for name in self._discovered if name != self._config.name)
        return tuple(dict.fromkeys((*self.seeds, *discovered)))

    @property
    def others(self) -> tuple[str, ...]:
        """The other members according to the local log."""
        return tuple(n for n in self._source.configuration.members if n != self._config.name)

    @property
    def is_discovering(self) -> bool:
        """Whether this member still depends on its peers for the membership."""
        return not self._source.cluster_id

    def is_member(self, name: str) -> bool:
        """Whether messages from this peer are accepted."""
        config = self._config
        accepted = (*self._source.configuration.members, *config.voters)
        if self.is_discovering:
            accepted = (*accepted, *config.join, *self._discovered)
        return name != config.name and name in accepted

    def learn_members(self, name: str, members: tuple[str, ...]) -> None:
        """Record the member list that a peer sent over an outgoing connection."""
        if not self.is_discovering or name not in self.trusted:
            return
        discovered = tuple(dict.fromkeys((*members, *self._discovered)))[:MEMBERS_MAX]
        if set(discovered) != set(self._discovered):
            noun = self._config.noun
            log.info(
                f"another {noun} reported the current members", name=name, members=",".join(members)
            )
        self._discovered = discovered

    def explain_refusal(self, name: str) -> str:
        """Return the error text for a peer that is refused."""
        me, seeds = self._config.name, ", ".join(self.seeds)
        if not self.is_discovering or not seeds:
            return (
                f"{name} is not a member of this cluster; compare the lists of peers on both sides"
            )
        return (
            f"{me} knows only {seeds}, and none of them has reported {name} as a member; "
            f"start one of them, or start {me} with --join {name} and an empty directory"
        )
