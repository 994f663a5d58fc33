"""The single-writer loop that decides commands, commits events and performs effects."""
