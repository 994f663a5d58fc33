"""The v1 scheduler API. Each subscribed client has a session with its own native connection."""
