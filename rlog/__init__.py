"""A durable, replicated log of opaque payloads, and the loop that applies it to a state."""
