"""A test bed of hosts with real systemd, and the tests that run on it. See CONTRIBUTING.md."""
