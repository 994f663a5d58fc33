"""The framework labels with which a scheduler publishes its HTTP API."""

import ipaddress

ADDRESS_LABEL = "quorate.http"  # The leader's `host:port`.
# The leader's generated certificate as PEM, or `SIGNED_BY_CA`. It is absent without TLS.
CERTIFICATE_LABEL = "quorate.https"
SIGNED_BY_CA = "ca"
STORAGE_PATH = "/quorate/storage"  # The route at which a scheduler reports the use of its store.
# Each replica stores a key of this prefix and the URL of its metrics in the scheduler's space,
# because only the leader has labels. The value is the key's expiry, in seconds since the epoch.
METRICS_KEY_PREFIX = "metrics:"
ROLE_HEADER = "quorate-role"  # The role of the new workloads of a request that name none.
TOKEN_SCHEME = "Bearer"  # noqa: S105 - The `Authorization` scheme of a `SchedulerToken`.


def pinned_pem(certificate: str) -> str:
    """Return the certificate that a client must insist on, or "" if it verifies through a CA."""
    return "" if certificate == SIGNED_BY_CA else certificate


def has_expired(value: bytes, now_s: float) -> bool:
    """Return whether a key with `METRICS_KEY_PREFIX` and this value is no longer valid."""
    return not value.isdigit() or float(value) < now_s


def is_loopback(address: str) -> bool:
    """Return whether traffic to a host or a `host:port` stays on this machine."""
    if address.startswith("["):
        address = address[1:].partition("]")[0]
    elif address.count(":") == 1:
        address = address.partition(":")[0]
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return address == "localhost"
    return (getattr(parsed, "ipv4_mapped", None) or parsed).is_loopback
