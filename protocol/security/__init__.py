"""Authentication and encryption of connections: the handshake, SCRAM, TLS and Kerberos."""
