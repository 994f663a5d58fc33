"""Definitions of the `quorate operation` verbs."""

from quorate.cli.nouns import group_of

app = group_of(
    "operations", "List framework operations that are pending on an agent or not yet acknowledged."
)
