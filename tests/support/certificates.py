"""A certificate authority for tests."""

import datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from protocol.security.certificates import to_general_name
from protocol.security.tls_settings import TlsSettings

PEM = serialization.Encoding.PEM


class Authority:
    """Issues certificates as files in one directory. `path` is its own certificate."""

    def __init__(self, directory: Path, name="ca"):
        self._directory = directory
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = _name(name)
        self.path = str(directory / f"{name}.pem")
        Path(self.path).write_bytes(self._sign(name, self._key, (), 30, is_ca=True))

    def issue(self, name, hosts=("127.0.0.1", "localhost"), days=30) -> TlsSettings:
        """Write NAME.pem and NAME.key, and return settings that use them and trust this CA.

        A negative `days` gives an expired certificate.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        chain, key_path = self._directory / f"{name}.pem", self._directory / f"{name}.key"
        chain.write_bytes(self._sign(name, key, hosts, days))
        key_path.touch(0o600)
        key_path.write_bytes(
            key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        )
        return TlsSettings(tls_ca=self.path, tls_cert=str(chain), tls_key=str(key_path))

    def _sign(self, name, key, hosts, days, is_ca=False):
        now = datetime.datetime.now(datetime.UTC)
        builder = (
            x509.CertificateBuilder(
                self._name, _name(name), key.public_key(), x509.random_serial_number()
            )
            .not_valid_before(now - datetime.timedelta(days=365))
            .not_valid_after(now + datetime.timedelta(days=days))
            .add_extension(x509.BasicConstraints(ca=is_ca, path_length=None), critical=True)
        )
        if hosts:
            names = x509.SubjectAlternativeName([to_general_name(host) for host in hosts])
            builder = builder.add_extension(names, critical=False)
        return builder.sign(self._key, hashes.SHA256()).public_bytes(PEM)


def _name(name):
    return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
