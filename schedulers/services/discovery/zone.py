"""Turn endpoints into DNS records, and answer queries from them."""

import ipaddress
import random
from collections.abc import Callable, Iterable

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rdataclass
import dns.rrset
from dns.rdatatype import RdataType

from schedulers.services.definitions import ids
from schedulers.services.discovery.records import Endpoint

TTL_S = 1  # below the default delay between unpublishing an instance and killing it
UDP_BYTES, EDNS_BYTES, TCP_BYTES = 512, 1232, 65_535
RECORDS_MAX = 400  # of one answer, so that it fits in a TCP message with its addresses


class Zone:
    """The records of one domain.

    The service `/shop/web` is `web.shop.DOMAIN`. That name has the addresses of its instances, and
    SRV records for its first port. `_NAME._tcp.web.shop.DOMAIN` has those of a named port.
    """

    def __init__(
        self, domain: str, endpoints: Iterable[Endpoint], resolve: Callable[[str], str]
    ) -> None:
        """`resolve` returns the IP address of a backend's host, or "" if it has none."""
        self._origin = dns.name.from_text(domain)
        self._soa = dns.rrset.from_text(
            self._origin, TTL_S, "IN", "SOA", f"{self._origin} {self._origin} 1 60 60 60 {TTL_S}"
        )
        self._records: dict[dns.name.Name, dict[RdataType, dict[str, None]]] = {self._origin: {}}
        for endpoint in (each for each in endpoints if each.has_dns_name):
            try:
                self._add_endpoint(endpoint, resolve)
            except dns.exception.DNSException:
                continue  # The id or the port's name is too long for DNS.

    def respond(self, content: bytes, *, is_tcp: bool) -> bytes | None:
        """Return the response to a query, or None for anything that is not a query."""
        try:
            query = dns.message.from_wire(content)
            response = dns.message.make_response(query, our_payload=EDNS_BYTES)
        except (dns.exception.DNSException, ValueError):
            return None
        if query.opcode() != dns.opcode.QUERY or len(query.question) != 1:
            response.set_rcode(dns.rcode.NOTIMP)
        else:
            self._answer(query.question[0], response)
        udp_bytes = min(max(query.payload, UDP_BYTES), EDNS_BYTES)
        return response.to_wire(max_size=TCP_BYTES if is_tcp else udp_bytes, prefer_truncation=True)

    def _answer(self, question: dns.rrset.RRset, response: dns.message.Message) -> None:
        name, kind = question.name, question.rdtype
        if not name.is_subdomain(self._origin) or question.rdclass != dns.rdataclass.IN:
            response.set_rcode(dns.rcode.REFUSED)
            return
        response.flags |= dns.flags.AA
        if name == self._origin and kind == RdataType.SOA:
            response.answer.append(self._soa)
        elif records := self._find(name, kind):
            response.answer.append(records)
            targets = {each.target for each in records} if kind == RdataType.SRV else set()
            for target in targets:
                found = (self._find(target, each) for each in (RdataType.A, RdataType.AAAA))
                response.additional.extend(filter(None, found))
        else:
            response.set_rcode(dns.rcode.NOERROR if name in self._records else dns.rcode.NXDOMAIN)
            response.authority.append(self._soa)

    def _find(self, name: dns.name.Name, kind: RdataType) -> dns.rrset.RRset | None:
        values = list(self._records.get(name, {}).get(kind, ()))
        chosen = random.sample(values, min(len(values), RECORDS_MAX))
        return dns.rrset.from_text_list(name, TTL_S, "IN", kind, chosen) if chosen else None

    def _add_endpoint(self, endpoint: Endpoint, resolve: Callable[[str], str]) -> None:
        service = self._declare(ids.dns_name(endpoint.service))
        owners = [service] if endpoint.port_index == 0 else []
        protocols = endpoint.protocol.split(",") if endpoint.port_name else ()
        owners += (self._declare(f"_{endpoint.port_name}._{each}", service) for each in protocols)
        for backend in endpoint.backends:
            if not (text := resolve(backend.host)):
                continue
            address = ipaddress.ip_address(text.partition("%")[0])
            kind = RdataType.A if address.version == 4 else RdataType.AAAA
            # No service id has an underscore, so these names cannot collide with one.
            host = self._declare(f"{address.exploded.replace('.', '-').replace(':', '-')}._hosts")
            for name in (service, host):
                self._records[name].setdefault(kind, {})[str(address)] = None
            for name in owners:
                self._records[name].setdefault(RdataType.SRV, {})[f"0 1 {backend.port} {host}"] = (
                    None
                )

    def _declare(self, relative: str, origin: dns.name.Name | None = None) -> dns.name.Name:
        """Make a name and its ancestors exist, so that a query for them gets no NXDOMAIN."""
        name = ancestor = dns.name.from_text(relative, origin or self._origin)
        while ancestor not in self._records:
            self._records[ancestor] = {}
            ancestor = ancestor.parent()
        return name
