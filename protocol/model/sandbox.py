"""The path at which every container sees its own sandbox."""

SANDBOX_PATH = "/run/sandbox"
