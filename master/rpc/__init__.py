"""The master's RPC layer: connections, message handlers and effect delivery."""
