"""Connections that run the handshake and all frames inside TLS."""

import ssl
from abc import ABC, abstractmethod
from collections.abc import Sequence

from protocol.errors import UnknownMessage
from protocol.messages.link import LinkRefused
from protocol.security.handshake import ClientHandshake, ServerHandshake
from protocol.security.tls import ServerTls, channel_binding
from protocol.support.library_logging import log
from protocol.transport.connection import LINGER_S, Peer, PeerOwner
from protocol.transport.frames import Body, Frame, encode_frame
from protocol.transport.handshake_queue import HandshakeQueue
from protocol.transport.read_budget import ReadBudget
from protocol.transport.sender import FlushQueue
from protocol.transport.tls_stream import (
    ALERT_RECORD,
    HANDSHAKE_RECORD,
    INTERNAL_ERROR_ALERT,
    TlsStream,
)

# ALPN names. They only order the server's handshake queue, and grant nothing.
ALPN, AGENT_ALPN = "quorate", "quorate-agent"
# Alerts with which a server rejects the client's certificate.
_CERTIFICATE_ALERTS = ("CERTIFICATE", "UNKNOWN_CA", "DECRYPT_ERROR")


class TlsPeer(Peer, ABC):
    """A connection that is encrypted once it has a `TlsStream`."""

    _stream: TlsStream | None = None

    @property
    def certificate(self) -> bytes:
        """The remote side's certificate in DER format, or b"" if it presented none."""
        return self._stream.certificate if self._stream and self.is_encrypted else b""

    def close(self, reason: str = "") -> None:
        if self.is_encrypted and self._ends_s is None and self._stream is not None:
            self.flush()
            self._write_raw(self._stream.close())
        super().close(reason)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._stream = None  # Frees OpenSSL's memory, even if a receiver still holds this object.

    def _write(self, buffers: Sequence[bytes]) -> None:
        if self._stream is None:
            super()._write(buffers)
        elif self.is_encrypted:
            try:
                records = self._stream.encrypt(buffers)
            except ssl.SSLError:
                return  # The stream has failed or ended, so the connection is already closing.
            super()._write(records)

    def _write_raw(self, data: bytes) -> None:
        if data and self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)

    def _receive_records(self, stream: TlsStream, data: bytes) -> None:
        try:
            if not stream.is_established:
                stream.shake_hands(data)
                self._write_raw(stream.take_output())
                if not stream.is_established:
                    return
                self.is_encrypted, data = True, b""
                self._tls_established(stream)
            plaintext = stream.decrypt(data)
        except ssl.SSLError as error:
            self._write_raw(stream.take_output())
            self._tls_failed(error)
            return
        # After close_notify, the end of the TCP stream closes the connection.
        if plaintext:
            Peer.data_received(self, plaintext)

    @abstractmethod
    def _tls_established(self, stream: TlsStream) -> None:
        """Continue with the protocol's own handshake."""

    def _tls_failed(self, error: ssl.SSLError) -> None:
        self._drop_logged(f"TLS failed: {_explain(error)}")


class AcceptedPeer(TlsPeer):
    """A server's connection. Its first byte shows whether the client uses TLS."""

    def __init__(
        self,
        handshake: ServerHandshake,
        owner: PeerOwner,
        silence_s: float,
        read_budget: ReadBudget,
        flushes: FlushQueue,
        tls: ServerTls | None,
        queue: HandshakeQueue,
    ) -> None:
        super().__init__(handshake, owner, silence_s, read_budget, flushes)
        self._server_handshake = handshake
        self._tls = tls
        self._handshake_queue = queue
        self._is_plain = False
        self._waiting = b""  # Bytes of the TLS handshake that wait in the queue.
        self._binding = b""

    def data_received(self, data: bytes) -> None:
        if self._ends_s is not None or self._transport is None:
            return
        if self._stream is not None and self.is_encrypted:
            self._receive_records(self._stream, data)
        elif self._waiting:
            self._waiting += data  # The event loop had read it before reading was paused.
        elif self._is_plain or (self._stream is None and data[0] != HANDSHAKE_RECORD):
            self._is_plain = True
            super().data_received(data)
        elif self._tls is None:
            self.drop("TLS is disabled")  # The client then connects without TLS.
        else:
            self._waiting = data
            self._transport.pause_reading()
            # A handshake that has begun does not wait behind the agents again.
            is_new_agent = self._stream is None and AGENT_ALPN.encode() in data
            self._handshake_queue.add(self, is_agent=is_new_agent)

    def advance_tls(self) -> None:
        """Process the waiting messages of the TLS handshake."""
        data, self._waiting = self._waiting, b""
        if self._ends_s is not None or self._transport is None:
            return
        if self._stream is None:
            assert self._tls is not None
            certificate = self._tls.current  # The context and its binding are reloaded together.
            self._stream, self._binding = TlsStream(certificate.context), certificate.binding
            self._handshake_step_s = self._loop.time()
        self._transport.resume_reading()
        self._receive_records(self._stream, data)

    def shed(self) -> None:
        """Close the connection with an alert, so that the client does not retry without TLS."""
        self._waiting = b""
        if self._stream is None:
            self._write_raw(INTERNAL_ERROR_ALERT)
        self.close("too many TLS handshakes are waiting")

    def _tls_established(self, stream: TlsStream) -> None:
        self._handshake_step_s = self._loop.time()
        self._server_handshake.bind(self._binding)

    def _tls_failed(self, error: ssl.SSLError) -> None:
        if self.is_open:
            super()._tls_failed(error)
            return
        log.warning("TLS handshake failed", address=self.address, reason=_explain(error))
        # Let the client close first: closing now could discard the alert unread.
        self._end(f"TLS failed: {_explain(error)}", LINGER_S)


class OutgoingTlsPeer(TlsPeer):
    """A client's connection, which starts with a ClientHello."""

    def __init__(
        self, handshake: ClientHandshake, owner: PeerOwner, silence_s: float, stream: TlsStream
    ) -> None:
        super().__init__(handshake, owner, silence_s)
        self._client_handshake = handshake
        self._stream = stream
        self._has_response = False
        self._is_plain = False
        # Whether the server hung up on the ClientHello, as a release without TLS does.
        self.was_rejected = False

    def data_received(self, data: bytes) -> None:
        if self._ends_s is not None or self._stream is None:
            return
        if not self._has_response:
            self._has_response = True
            self._is_plain = data[0] not in (HANDSHAKE_RECORD, ALERT_RECORD)
        if self._is_plain:  # A server over its connection limit refuses before it reads anything.
            super().data_received(data)
        else:
            self._receive_records(self._stream, data)

    def eof_received(self) -> bool:
        self._note_end()
        return super().eof_received()

    def connection_lost(self, exc: Exception | None) -> None:
        self._note_end()
        super().connection_lost(exc)

    def _note_end(self) -> None:
        if self._ends_s is None:
            self.was_rejected = not self._has_response

    def _begin_handshake(self) -> None:
        assert self._stream is not None
        self._receive_records(self._stream, b"")

    def _tls_established(self, stream: TlsStream) -> None:
        self._handshake_step_s = self._loop.time()
        self._client_handshake.bind(channel_binding(stream.certificate))
        self._post(encode_frame(Frame(0, self._client_handshake.first())))

    def _handle_handshake(self, body: Body) -> None:
        if self._is_plain:
            raise UnknownMessage("the server answered a TLS handshake without TLS")
        super()._handle_handshake(body)

    def _take_refusal(self, refusal: LinkRefused) -> None:
        # Anyone on the network can forge an unencrypted refusal, so it never stops the retries.
        is_retryable = refusal.is_retryable or self._is_plain
        super()._take_refusal(LinkRefused(refusal.code, refusal.text, is_retryable))

    def _tls_failed(self, error: ssl.SSLError) -> None:
        reason = _explain(error)
        if isinstance(error, ssl.SSLCertVerificationError):
            text = f"the server's certificate is not valid under tls_ca: {reason}"
            self._take_refusal(LinkRefused("BAD_SERVER_CERTIFICATE", text))
        elif not self.is_open and any(
            alert in (error.reason or "") for alert in _CERTIFICATE_ALERTS
        ):
            text = (
                f"the server needs a certificate from its CA ({reason}); set tls_cert and tls_key"
            )
            self._take_refusal(LinkRefused("BAD_CLIENT_CERTIFICATE", text))
        elif error.reason == "TLSV1_ALERT_INTERNAL_ERROR":
            self.drop("the server is too busy for a TLS handshake")
        else:
            super()._tls_failed(error)


def _explain(error: ssl.SSLError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return error.verify_message
    return (error.reason or "protocol error").lower().replace("_", " ")
