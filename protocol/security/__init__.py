"""Authentication of connections: the handshake and SCRAM-SHA-256."""
