"""Pure translation of definitions into the SDK's specs, which also validates them."""
