"""Definitions of the `quorate offer` verbs."""

from quorate.cli.nouns import group_of

app = group_of("offers", "List the outstanding offers.")
