"""Thin layers over Linux facilities: namespaces, mounts, users, capabilities and seccomp."""
