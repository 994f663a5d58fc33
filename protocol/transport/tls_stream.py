"""The TLS record layer of one connection, without I/O.

asyncio's TLS transport is not used because it reserves a 256 KiB buffer for each connection, and
because it cannot share a port with unencrypted connections or delay a handshake.
"""

import contextlib
import ssl
from collections.abc import Iterable

# The most plaintext in one TLS record. OpenSSL's memory buffers never shrink, so data passes
# through them in pieces of this size.
RECORD_BYTES = 16 << 10
HANDSHAKE_RECORD, ALERT_RECORD = 0x16, 0x15  # The first byte of a record gives its type.
INTERNAL_ERROR_ALERT = bytes((ALERT_RECORD, 3, 3, 0, 2, 2, 80))


class TlsStream:
    """Encrypts and decrypts one connection. Every method can raise `ssl.SSLError`."""

    __slots__ = ("_incoming", "_outgoing", "_tls", "is_closed", "is_established")

    def __init__(self, context: ssl.SSLContext, server_host: str | None = None) -> None:
        """A client names the server's host, and a server passes None."""
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(
            self._incoming, self._outgoing, server_host is None, server_host
        )
        self.is_established = False
        self.is_closed = False  # The remote side has sent close_notify.

    @property
    def certificate(self) -> bytes:
        """The remote side's certificate in DER format, or b"" if it presented none."""
        return self._tls.getpeercert(binary_form=True) or b""

    def take_output(self) -> bytes:
        """Return the handshake messages and alerts that are waiting to be sent."""
        return self._outgoing.read()

    def shake_hands(self, data: bytes) -> None:
        """Advance the handshake with received bytes. `decrypt` returns any data that follows it."""
        self._incoming.write(data)
        with contextlib.suppress(ssl.SSLWantReadError):
            self._tls.do_handshake()
            self.is_established = True

    def decrypt(self, data: bytes) -> bytes:
        """Return the plaintext of the records that `data` completes."""
        if len(data) <= RECORD_BYTES:
            return self._decrypt_piece(data)
        return b"".join(map(self._decrypt_piece, _split(data)))

    def encrypt(self, buffers: Iterable[bytes]) -> list[bytes]:
        """Return the records that carry the buffers."""
        data = b"".join(buffers)
        records = []
        for piece in (data,) if len(data) <= RECORD_BYTES else _split(data):
            self._tls.write(piece)
            records.append(self._outgoing.read())
        return records

    def close(self) -> bytes:
        """Return the close_notify alert."""
        with contextlib.suppress(ssl.SSLError):  # The call would wait for the remote side's alert.
            self._tls.unwrap()
        return self._outgoing.read()

    def _decrypt_piece(self, data: bytes | memoryview) -> bytes:
        incoming, plaintext = self._incoming, []
        incoming.write(data)
        try:
            # OpenSSL takes one record for each read, so this test saves an exception for each call.
            while incoming.pending and not self.is_closed:
                plaintext.append(self._tls.read(RECORD_BYTES))
                self.is_closed = not plaintext[-1]
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self.is_closed = True
        return b"".join(plaintext)


def _split(data: bytes) -> Iterable[memoryview]:
    view = memoryview(data)
    return (view[start : start + RECORD_BYTES] for start in range(0, len(data), RECORD_BYTES))
