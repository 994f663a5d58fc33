"""Commands for frameworks, roles, offers and offer operations."""
