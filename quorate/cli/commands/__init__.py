"""The subcommands of `quorate`."""
