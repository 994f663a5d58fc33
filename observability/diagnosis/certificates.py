"""Check when a daemon's certificates expire."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from cryptography import x509

from observability.diagnosis.results import error, ok, warning
from protocol.messages.operator import DiagnosticCheck
from protocol.parsing.text_files import expand_home
from protocol.security.tls import PEM_BYTES_MAX
from protocol.security.tls_config import TlsConfig

NAME = "certificate"
RENEWAL_PERIOD = timedelta(days=30)
RENEW = "replace the file, and then send the daemon SIGHUP (`systemctl reload`)"


def check_certificates(
    config: TlsConfig, now: datetime, served: bytes = b""
) -> Iterator[DiagnosticCheck]:
    """Check the configured files. `served` is the DER certificate that the daemon presents."""
    if not config.tls_cert and not config.disable_tls:
        yield ok(NAME, "the daemon generates its certificate, which needs no renewal")
    for key in ("tls_cert", "http_tls_cert", "tls_ca"):
        if not (path := getattr(config, key)):
            continue
        try:
            with open(expand_home(path), "rb") as file:
                found = x509.load_pem_x509_certificates(file.read(PEM_BYTES_MAX))
        except (OSError, ValueError) as failure:
            reason = getattr(failure, "strerror", "it holds no certificate in PEM format")
            yield error(NAME, f"{key} {path} cannot be read: {reason}", RENEW)
            continue
        # A chain needs all its certificates, but a bundle of CAs may keep expired ones.
        choose = max if key == "tls_ca" else min
        decisive = choose(found, key=lambda each: each.not_valid_after_utc)
        yield _check_validity(f"{key} {path}", decisive, now)
        if key == "tls_cert" and served:
            yield from _check_served(x509.load_der_x509_certificate(served), found[0], now)


def _check_served(
    served: x509.Certificate, stored: x509.Certificate, now: datetime
) -> Iterator[DiagnosticCheck]:
    if served != stored:
        expires = served.not_valid_after_utc
        yield (error if expires < now else warning)(
            NAME,
            f"the daemon still presents an earlier certificate, valid until {_format(expires)}",
            "send it SIGHUP (`systemctl reload`), and read its log if this remains",
        )


def _check_validity(label: str, certificate: x509.Certificate, now: datetime) -> DiagnosticCheck:
    begins, expires = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    if now < begins:
        return error(NAME, f"{label} is not valid until {_format(begins)}", "check the clock")
    if expires < now:
        return error(NAME, f"{label} expired on {_format(expires)}", RENEW)
    text = f"{label} expires on {_format(expires)}"
    # A short-lived certificate is due for renewal only in the last third of its lifetime.
    is_due = expires - now < min(RENEWAL_PERIOD, (expires - begins) / 3)
    return warning(NAME, text, RENEW) if is_due else ok(NAME, text)


def _format(time: datetime) -> str:
    return time.astimezone(UTC).strftime("%Y-%m-%d %H:%M UTC")
