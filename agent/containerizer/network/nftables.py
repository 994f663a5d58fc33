"""NAT and filter rules for containers, in one private nftables table per agent.

Published ports are elements of a map, so publishing one takes constant time.
"""

import os
import socket
import struct
from collections.abc import Iterable, Sequence
from ipaddress import IPv4Network
from typing import Any, NamedTuple

from pyroute2.netlink.exceptions import NetlinkError
from pyroute2.netlink.nfnetlink import nfgen_msg
from pyroute2.netlink.nfnetlink import nftsocket as nft
from pyroute2.nftables.expressions import genex, masq, verdict

from agent.containerizer.network.endpoints import BRIDGE_PREFIX, Endpoint

PORTS = "ports"
SUBSYSTEM = 10 << 8  # NFNL_SUBSYS_NFTABLES
BATCH_BEGIN, BATCH_END = 0x10, 0x11
REQUEST, ACKNOWLEDGE, CREATE, APPEND = 0x1, 0x4, 0x400, 0x800
ACCEPT, DROP = 1, 0
EQUAL, UNEQUAL = 0, 1
IPV4 = 2
# nft's type ids, so that `nft list ruleset` prints the map readably.
PROTOCOL_AND_SERVICE, ADDRESS_AND_SERVICE = 12 << 6 | 13, 7 << 6 | 13
PROTOCOLS = {"tcp": socket.IPPROTO_TCP, "udp": socket.IPPROTO_UDP}
META_IN, META_OUT, META_PROTOCOL = 6, 7, 16
CT_STATE, CT_STATUS = 0, 2
ESTABLISHED_OR_RELATED, TRANSLATED = 0x6, 0x20
# NFT_FIB_RESULT_ADDRTYPE is 3. pyroute2 treats the field as flags, and these two encode as 3.
FIB_TYPE = frozenset({"NFT_FIB_RESULT_UNSPEC", "NFT_FIB_RESULT_OIF"})
FIB_DESTINATION, LOCAL = 2, 2
WORD, SECOND_WORD = 8, 9  # 4-byte registers. Register 1 has 16 bytes.
NAME_BYTES = 16
ELEMENTS_MAX = 500  # Per message, because netlink attribute lengths have 16 bits.

Expression = dict[str, Any]
Message = Any


class Chain(NamedTuple):
    """A base chain: its type, netfilter hook, priority and rules."""

    name: str
    kind: str
    hook: int  # 0 prerouting, 2 forward, 3 output, 4 postrouting
    priority: int
    rules: Sequence[Sequence[Expression]]


class Table:
    """An nftables table that the agent owns. Each call is one transaction."""

    def __init__(self, name: str) -> None:
        """Open a netlink socket in the calling thread's network namespace.

        Raises: OSError.
        """
        self._name = name
        self._socket = nft.NFTSocket()

    def remove(self) -> None:
        """Remove the table if it exists.

        Raises: OSError.
        """
        self._transact(self._cleared()[:2])

    def exists(self) -> bool:
        """Return whether the table exists.

        Raises: OSError.
        """
        found = self._socket.request_get(nft.nft_table_msg(), nft.NFT_MSG_GETTABLE)
        return any(table.get("name") == self._name for table in found)

    def close(self) -> None:
        self._socket.close()

    def _cleared(self) -> list[Message]:
        """Return messages that leave an empty table. The first one lets the delete succeed."""
        kinds = (nft.NFT_MSG_NEWTABLE, nft.NFT_MSG_DELTABLE, nft.NFT_MSG_NEWTABLE)
        return [_make(nft.nft_table_msg, kind, name=self._name) for kind in kinds]

    def _chain(self, chain: Chain) -> list[Message]:
        hook = [("NFTA_HOOK_HOOKNUM", chain.hook), ("NFTA_HOOK_PRIORITY", chain.priority)]
        made = _make(
            nft.nft_chain_msg,
            nft.NFT_MSG_NEWCHAIN,
            table=self._name,
            name=chain.name,
            hook={"attrs": hook},
            type=chain.kind,
            policy=ACCEPT,
        )
        return [made, *(self._rule(chain.name, rule) for rule in chain.rules)]

    def _rule(self, chain: str, expressions: Sequence[Expression]) -> Message:
        return _make(
            nft.nft_rule_msg,
            nft.NFT_MSG_NEWRULE,
            table=self._name,
            chain=chain,
            expressions=list(expressions),
        )

    def _transact(self, messages: Sequence[Message]) -> None:
        if not messages:
            return
        batch = [_bracket(BATCH_BEGIN), *messages, _bracket(BATCH_END)]
        try:
            self._socket.nlm_request_batch(batch)
        except NetlinkError as error:  # The kernel rolled back the whole batch.
            raise OSError(error.code, f"{os.strerror(error.code)} (nftables)") from None


class RouterRules(Table):
    """Limits forwarding to container traffic on a host where the agent enabled forwarding."""

    def __init__(self) -> None:
        super().__init__("quorate-forward")

    def build(self) -> None:
        """Replace the table with the forwarding rules.

        Raises: OSError.
        """
        rules = (
            [*_begun(META_IN, BRIDGE_PREFIX), *verdict(ACCEPT)],
            [*_begun(META_OUT, BRIDGE_PREFIX), *verdict(ACCEPT)],
            verdict(DROP),
        )
        self._transact([*self._cleared(), *self._chain(Chain("forward", "filter", 2, 0, rules))])


class Rules(Table):
    """The rules for the containers of one agent."""

    def __init__(self, name: str, bridge: str, subnet: IPv4Network) -> None:
        super().__init__(name)
        self._bridge = bridge
        self._subnet = subnet

    def build(self, endpoints: Iterable[Endpoint]) -> None:
        """Replace the table with the rules for exactly these endpoints.

        Raises: OSError.
        """
        ports = _make(
            nft.nft_set_msg,
            nft.NFT_MSG_NEWSET,
            table=self._name,
            name=PORTS,
            flags={"NFT_SET_MAP"},
            key_type=PROTOCOL_AND_SERVICE,
            key_len=8,
            data_type=ADDRESS_AND_SERVICE,
            data_len=8,
            id=1,
        )
        messages = [*self._cleared(), ports]
        for chain in self._chains():
            messages += self._chain(chain)
        messages += self._elements(nft.NFT_MSG_NEWSETELEM, endpoints)
        self._transact(messages)

    def publish(self, endpoint: Endpoint) -> None:
        """Forward an endpoint's ports.

        Raises: OSError, including when a port is forwarded to another endpoint.
        """
        self._transact(self._elements(nft.NFT_MSG_NEWSETELEM, [endpoint]))

    def withdraw(self, endpoint: Endpoint) -> None:
        """Stop forwarding an endpoint's ports, if they are forwarded.

        Raises: OSError.
        """
        # Add them first, so that the delete succeeds.
        added = self._elements(nft.NFT_MSG_NEWSETELEM, [endpoint])
        self._transact([*added, *self._elements(nft.NFT_MSG_DELSETELEM, [endpoint])])

    def _chains(self) -> tuple[Chain, ...]:
        ours, subnet, loopback = self._bridge, self._subnet, IPv4Network("127.0.0.0/8")
        passed_on = [*_of_type(LOCAL), *_translation()]
        # route_localnet would otherwise expose the host's loopback addresses to containers.
        guard = [[*_named(META_IN, ours), *_to(loopback), *verdict(DROP)]]
        leaving = [
            [*_from(subnet), *_named(META_OUT, ours, UNEQUAL), *masq()],
            [*_from(loopback), *_named(META_OUT, ours), *masq()],
            # Hairpin NAT: replies to a container that used a published port return through the
            # host.
            [*_from(subnet), *_named(META_OUT, ours), *_tracked(CT_STATUS, TRANSLATED), *masq()],
        ]
        forward = [
            [*_named(META_OUT, ours, UNEQUAL), *verdict(ACCEPT)],
            [*_named(META_IN, ours), *verdict(ACCEPT)],
            [*_tracked(CT_STATUS, TRANSLATED), *verdict(ACCEPT)],
            [*_tracked(CT_STATE, ESTABLISHED_OR_RELATED), *verdict(ACCEPT)],
            verdict(DROP),  # Unpublished ports.
        ]
        return (
            Chain("guard", "filter", 0, -300, guard),
            Chain("incoming", "nat", 0, -100, [passed_on]),
            Chain("own", "nat", 3, -100, [passed_on]),
            Chain("leaving", "nat", 4, 100, leaving),
            Chain("forward", "filter", 2, 0, forward),
        )

    def _elements(self, kind: int, endpoints: Iterable[Endpoint]) -> list[Message]:
        """Return the messages that add or delete all ports of the endpoints."""
        elements = []
        for endpoint in endpoints:
            for port in endpoint.published:
                key = struct.pack(">B3xH2x", PROTOCOLS[port.protocol], port.host_port)
                target = socket.inet_aton(endpoint.address) + struct.pack(">H2x", port.number)
                pair = [("NFTA_SET_ELEM_KEY", _value(key)), ("NFTA_SET_ELEM_DATA", _value(target))]
                elements.append({"attrs": pair})
        return [
            _make(
                nft.nft_set_elem_list_msg,
                kind,
                table=self._name,
                set=PORTS,
                elements=elements[index : index + ELEMENTS_MAX],
            )
            for index in range(0, len(elements), ELEMENTS_MAX)
        ]


def _make(form: Any, kind: int, **attributes: object) -> Message:
    """Return a netlink message that creates or deletes an object."""
    message = form()
    message["attrs"] = [(form.name2nla(name), value) for name, value in attributes.items()]
    message["header"]["type"] = SUBSYSTEM | kind
    message["header"]["flags"] = REQUEST | ACKNOWLEDGE | CREATE | APPEND
    message["nfgen_family"] = IPV4
    return message


def _bracket(kind: int) -> Message:
    message = nfgen_msg()
    message["res_id"] = SUBSYSTEM >> 8
    message["header"]["type"] = kind
    message["header"]["flags"] = REQUEST
    return message


def _value(content: bytes) -> Expression:
    return {"attrs": [("NFTA_DATA_VALUE", content)]}


def _compare(content: bytes, operator: int = EQUAL) -> Expression:
    found: Expression = genex("cmp", {"SREG": 1, "OP": operator, "DATA": _value(content)})
    return found


def _translation() -> list[Expression]:
    """Return expressions that DNAT a packet to the map's target for its protocol and port."""
    return [
        genex("meta", {"DREG": WORD, "KEY": META_PROTOCOL}),
        genex("payload", {"DREG": SECOND_WORD, "BASE": 2, "OFFSET": 2, "LEN": 2}),
        genex("lookup", {"SET": PORTS, "SREG": WORD, "DREG": WORD}),
        genex(
            "nat", {"TYPE": 1, "FAMILY": IPV4, "REG_ADDR_MIN": WORD, "REG_PROTO_MIN": SECOND_WORD}
        ),
    ]


def _of_type(kind: int) -> list[Expression]:
    """Match packets by the route type of their destination, such as local."""
    find = genex("fib", {"DREG": 1, "RESULT": FIB_TYPE, "FLAGS": FIB_DESTINATION})
    return [find, _compare(struct.pack("=I", kind))]


def _named(key: int, device: str, operator: int = EQUAL) -> list[Expression]:
    name = device.encode().ljust(NAME_BYTES, b"\0")
    return [genex("meta", {"DREG": 1, "KEY": key}), _compare(name, operator)]


def _begun(key: int, prefix: str) -> list[Expression]:
    return [genex("meta", {"DREG": 1, "KEY": key}), _compare(prefix.encode())]


def _from(subnet: IPv4Network) -> list[Expression]:
    return _within(subnet, 12)


def _to(subnet: IPv4Network) -> list[Expression]:
    return _within(subnet, 16)


def _within(subnet: IPv4Network, offset: int) -> list[Expression]:
    mask = _value(subnet.netmask.packed)
    return [
        genex("payload", {"DREG": 1, "BASE": 1, "OFFSET": offset, "LEN": 4}),
        genex("bitwise", {"SREG": 1, "DREG": 1, "LEN": 4, "MASK": mask, "XOR": _value(bytes(4))}),
        _compare(subnet.network_address.packed),
    ]


def _tracked(key: int, bits: int) -> list[Expression]:
    """Match connections whose conntrack state or status has one of `bits`."""
    mask = _value(struct.pack("=I", bits))
    return [
        genex("ct", {"DREG": 1, "KEY": key}),
        genex("bitwise", {"SREG": 1, "DREG": 1, "LEN": 4, "MASK": mask, "XOR": _value(bytes(4))}),
        _compare(bytes(4), UNEQUAL),
    ]
