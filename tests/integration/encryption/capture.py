"""Capture the TCP traffic of a test's own network namespace."""

import socket
import struct
import threading
from collections import defaultdict
from contextlib import contextmanager

ETH_P_IP = 0x0800
SOL_PACKET, PACKET_STATISTICS, SO_RCVBUFFORCE = 263, 6, 33
BUFFER_BYTES = 256 << 20  # The kernel must not drop a packet while the reader waits for the CPU.


class Capture:
    """The TCP payloads, by source and destination port, in order of arrival."""

    def __init__(self):
        self.streams = defaultdict(bytearray)

    def add(self, packet):
        if packet[9] == socket.IPPROTO_TCP:
            segment = packet[4 * (packet[0] & 15) :]
            if payload := segment[4 * (segment[12] >> 4) :]:
                self.streams[struct.unpack_from(">HH", segment)] += payload

    def sent_to(self, address):
        """Return the streams that clients sent to a server."""
        port = int(address.rpartition(":")[2])
        return [stream for (_, to), stream in self.streams.items() if to == port]

    def readable(self, texts):
        """Return those of the texts that appear in any stream."""
        return {text for text in texts if any(text.encode() in s for s in self.streams.values())}


@contextmanager
def capturing():
    """Capture the loopback interface. Call this only inside `run_apart`."""
    capture, is_done = Capture(), threading.Event()
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as packets:
        packets.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
        packets.bind(("lo", ETH_P_IP))
        packets.settimeout(0.1)

        def read():
            while True:
                try:
                    capture.add(packets.recv(1 << 17))
                except TimeoutError:
                    if is_done.is_set():
                        return

        reader = threading.Thread(target=read, daemon=True)
        reader.start()
        try:
            yield capture
        finally:
            is_done.set()
            reader.join()
        _, dropped = struct.unpack("II", packets.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
        assert dropped == 0
