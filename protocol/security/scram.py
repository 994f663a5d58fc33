"""SCRAM-SHA-256: mutual authentication that never sends the secret over the connection.

This follows RFC 5802 §3 and RFC 7677, except that the auth message is built from the fields of
Hello and Challenge.
"""

import hashlib
import hmac
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache

from protocol.credentials import Credentials
from protocol.messages.link import Challenge, Hello, Welcome

MECHANISM = "SCRAM-SHA-256"
ITERATIONS = 4096  # The minimum of RFC 7677; takes about 1 ms.
ITERATIONS_MIN = 4096  # Clients refuse fewer, so that a fake server cannot make guessing cheap.
# Clients refuse more, because this already blocks the event loop for 60 ms.
ITERATIONS_MAX = 200_000
SALT_BYTES = 16
NONCE_BYTES = 24
NONCE_BYTES_MIN = 16
NONCE_BYTES_MAX = 64
KEYS_CACHED_MAX = 4096


@dataclass(frozen=True, slots=True)
class Keys:
    """The keys derived from a secret and a salt, to make a proof and to verify the server."""

    client: bytes = field(repr=False)
    server: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Verifier:
    """The server's record of a secret. It can verify a proof but cannot produce one."""

    salt: bytes
    stored: bytes = field(repr=False)
    server: bytes = field(repr=False)


class Verifiers:
    """Verifiers by principal. Unknown principals get a fake one, to prevent user enumeration."""

    __slots__ = ("_by_principal", "_credentials", "_fake_key", "_secrets", "iterations")

    def __init__(
        self, credentials: Credentials, token_bytes: Callable[[int], bytes], iterations: int
    ) -> None:
        assert ITERATIONS_MIN <= iterations <= ITERATIONS_MAX
        self.iterations = iterations
        self._fake_key = token_bytes(32)
        self._credentials = credentials
        self._secrets: dict[str, tuple[str, ...]] = {}
        self._by_principal: dict[str, tuple[Verifier, ...]] = {}
        self.update()

    def update(self) -> set[str]:
        """Derive the verifiers of the principals whose secrets have changed, and return those."""
        changed = set()
        for principal in self._credentials.principals:
            secrets = self._credentials.secrets_of(principal)
            if secrets != self._secrets.get(principal):
                self._secrets[principal] = secrets
                self._by_principal[principal] = tuple(self._derive(principal, s) for s in secrets)
                changed.add(principal)
        return changed

    def all_of(self, principal: str) -> tuple[Verifier, ...]:
        """Return the verifiers of a known principal's secret and of an overlapping previous one."""
        return self._by_principal[principal]

    def of(self, principal: str) -> Verifier:
        """Return the principal's verifier, or one that rejects every proof if it is unknown."""
        # Always compute the fake, so that known and unknown principals take the same time.
        fake = Verifier(
            salt=self._salt(principal),
            stored=hmac.digest(self._fake_key, b"stored" + principal.encode(), "sha256"),
            server=hmac.digest(self._fake_key, b"server" + principal.encode(), "sha256"),
        )
        return self._by_principal.get(principal, (fake,))[0]

    def _derive(self, principal: str, secret: str) -> Verifier:
        return make_verifier(secret, self._salt(principal), self.iterations)

    def _salt(self, principal: str) -> bytes:
        return hmac.digest(self._fake_key, b"salt" + principal.encode(), "sha256")[:SALT_BYTES]


@lru_cache(maxsize=KEYS_CACHED_MAX)
def derive_keys(secret: str, salt: bytes, iterations: int) -> Keys:
    """Derive the keys of a secret. PBKDF2 is deliberately slow, so the result is cached."""
    salted = hashlib.pbkdf2_hmac("sha256", secret.encode(), salt, iterations)
    return Keys(
        client=hmac.digest(salted, b"Client Key", "sha256"),
        server=hmac.digest(salted, b"Server Key", "sha256"),
    )


def make_verifier(secret: str, salt: bytes, iterations: int = ITERATIONS) -> Verifier:
    """Return the server's record of a secret."""
    keys = derive_keys(secret, salt, iterations)
    return Verifier(salt, hashlib.sha256(keys.client).digest(), keys.server)


def handshake_transcript(hello: Hello, challenge: Challenge, binding: bytes = b"") -> bytes:
    """Return the auth message, which protects the Hello and the Challenge from tampering.

    `binding` identifies the certificate of a TLS connection. A relay must present a certificate of
    its own, so the two sides then compute different transcripts. A new field may be included only
    when it is set, and a server that does not know the field then rejects the proof.
    """
    optional = {b"ticket": hello.ticket, b"actAs": hello.act_as.encode(), b"binding": binding}
    return _joined(
        b"quorate link",
        _number(hello.protocol_min),
        _number(hello.protocol_max),
        _number(hello.role),
        hello.name.encode(),
        hello.principal.encode(),
        hello.mechanism.encode(),
        hello.nonce,
        hello.cluster.encode(),
        *([hello.cluster_id.encode()] if hello.cluster_id else []),
        challenge.nonce,
        challenge.salt,
        _number(challenge.iterations),
        *(part for label, value in optional.items() if value for part in (label, value)),
    )


def prove(keys: Keys, transcript: bytes) -> bytes:
    """Return the client's proof that it knows the secret."""
    stored = hashlib.sha256(keys.client).digest()
    return _xor(keys.client, hmac.digest(stored, transcript, "sha256"))


def verify_proof(verifier: Verifier, transcript: bytes, proof: bytes) -> bool:
    """Return whether the proof was made with the verifier's secret."""
    signature = hmac.digest(verifier.stored, transcript, "sha256")
    if len(proof) != len(signature):
        return False
    client = _xor(proof, signature)
    return hmac.compare_digest(hashlib.sha256(client).digest(), verifier.stored)


def sign(server_key: bytes, transcript: bytes, welcome: Welcome) -> bytes:
    """Return the server's signature, which covers the transcript and the Welcome."""
    return hmac.digest(server_key, welcome_terms(transcript, welcome), "sha256")


def welcome_terms(transcript: bytes, welcome: Welcome) -> bytes:
    """Return the message that the server signs."""
    return _joined(
        transcript,
        _number(welcome.protocol),
        _number(welcome.heartbeat_ns),
        _number(welcome.frame_bytes_max),
        welcome.name.encode(),
        welcome.cluster.encode(),
    )


def _joined(*fields: bytes) -> bytes:
    # Length prefixes make the encoding unambiguous.
    return b"".join(len(field).to_bytes(4, "big") + field for field in fields)


def _number(value: int) -> bytes:
    return value.to_bytes(8, "big")


def _xor(left: bytes, right: bytes) -> bytes:
    return bytes(a ^ b for a, b in zip(left, right, strict=True))
