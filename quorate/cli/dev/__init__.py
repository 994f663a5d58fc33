"""A local cluster for `quorate dev`, `quorate demo` and tests."""
