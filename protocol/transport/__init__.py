"""TCP transport: framing, connections, keepalive, servers and leader tracking."""
