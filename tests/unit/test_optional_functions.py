"""The product uses no part of the standard library that common Linux builds of Python lack."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGES = ("agent", "master", "observability", "protocol", "quorate", "rlog", "schedulers")
# conda-forge builds Python against an old C library and old kernel headers.
OPTIONAL = re.compile(
    r"\b(os\.(pidfd_open|P_PIDFD|memfd_create|MFD_\w+|copy_file_range|RWF_\w+)"
    r"|signal\.pidfd_send_signal|fcntl\.F_\w*SEAL\w*|mmap\.MADV_FREE|select\.EPOLLEXCLUSIVE"
    r"|socket\.(TCP_NOTSENT_LOWAT|SO_INCOMING_CPU|IPPROTO_MPTCP|IPV6_DONTFRAG))\b"
)


def test_no_optional_function_is_used():
    files = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
    assert files
    found = [(str(path), use[0]) for path in files for use in OPTIONAL.finditer(path.read_text())]
    assert found == []
