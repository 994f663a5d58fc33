"""The checks that daemons run on themselves, for `quorate doctor` and `quorate config check`."""
