"""Generate and inspect X.509 certificates. Only daemons import this module, because it is slow."""

import datetime
import ipaddress
from collections.abc import Iterable

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from protocol.security.tls_settings import TlsError

COMMON_NAME = "Quorate generated certificate"
LIFETIME = datetime.timedelta(days=3650)
BACKDATING = datetime.timedelta(days=1)  # Covers peers whose clocks are behind.


def generate_certificate(hosts: Iterable[str] = ()) -> bytes:
    """Return a self-signed certificate for the hosts, followed by its private key, as PEM."""
    key = ec.generate_private_key(ec.SECP256R1())  # It is fast, and browsers accept it.
    serial = x509.random_serial_number()
    # OpenSSL finds a trusted certificate by its subject, so every subject must be unique.
    name = x509.Name(
        [
            x509.NameAttribute(NameOID.COMMON_NAME, COMMON_NAME),
            x509.NameAttribute(NameOID.SERIAL_NUMBER, f"{serial:x}"),
        ]
    )
    now = datetime.datetime.now(datetime.UTC)
    builder = (
        x509.CertificateBuilder(name, name, key.public_key(), serial)
        .not_valid_before(now - BACKDATING)
        .not_valid_after(now + LIFETIME)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
    )
    if names := [to_general_name(host) for host in dict.fromkeys(hosts) if host]:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    pem = serialization.Encoding.PEM
    return builder.sign(key, hashes.SHA256()).public_bytes(pem) + key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def to_general_name(host: str) -> x509.GeneralName:
    """Return a host name or an IP address as a subject alternative name."""
    try:
        return x509.IPAddress(ipaddress.ip_address(host.partition("%")[0]))
    except ValueError:
        return x509.DNSName(host if host.isascii() else host.encode("idna").decode())


def parse_certificate(content: bytes, source: str) -> x509.Certificate:
    """Return the first certificate of PEM text. Raises: TlsError, which names `source`."""
    try:
        return x509.load_pem_x509_certificates(content)[0]
    except ValueError:
        raise TlsError(f"{source} contains no certificate in PEM format") from None


def to_der(certificate: x509.Certificate) -> bytes:
    """Return the encoding in which TLS sends a certificate."""
    return certificate.public_bytes(serialization.Encoding.DER)


def expiry_of(der: bytes) -> datetime.datetime:
    """Return the time at which a certificate, such as `Peer.certificate`, expires."""
    return x509.load_der_x509_certificate(der).not_valid_after_utc
