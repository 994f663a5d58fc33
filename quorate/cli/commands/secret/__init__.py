"""`quorate secret`: the secrets of tasks, and the key that encrypts them."""
