"""A Kerberos realm for tests: Debian's krb5-kdc on a loopback port."""

import importlib.util
import os
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from quorate.cli.dev.processes import end_with_parent, free_ports
from tests.support.clusters import wait_for

DEBIAN = Path(__file__).parents[2] / ".venv/debian"  # The Makefile unpacks the packages here.
LIBRARIES = DEBIAN / "usr/lib" / f"{os.uname().machine}-linux-gnu"
PACKAGES = DEBIAN / "usr/lib/python3/dist-packages"
REALM = "QUORATE.TEST"
# Every DNS lookup is off, so that no query leaves the host.
CONFIGURATION = """
[libdefaults]
default_realm = {realm}
dns_lookup_kdc = false
dns_lookup_realm = false
dns_uri_lookup = false
dns_canonicalize_hostname = false
rdns = false
qualify_shortname = ""
udp_preference_limit = 1
[realms]
{realm} = {{
    kdc = 127.0.0.1:{port}
    kdc_listen = 127.0.0.1:{port}
    kdc_tcp_listen = 127.0.0.1:{port}
    database_name = {directory}/principals
    key_stash_file = {directory}/stash
}}
[dbmodules]
db_module_dir = {libraries}/krb5/plugins/kdb
[logging]
default = FILE:{directory}/kdc.log
"""


class Realm:
    """A running KDC. `keytab` has the keys of quorate/ and HTTP/ for 127.0.0.1 and localhost."""

    def __init__(self, directory: Path):
        self.directory = directory
        self.keytab = str(directory / "service.keytab")

    def run(self, program, *arguments, **variables):
        """Run one of Debian's Kerberos programs."""
        result = subprocess.run(
            [DEBIAN / "usr" / program, *arguments],
            env=_environment() | variables,
            capture_output=True,
            text=True,
            stdin=subprocess.DEVNULL,
            timeout=60,
        )
        assert result.returncode == 0, result.stderr

    def add(self, name, keytab):
        """Create a Kerberos principal with a random key, and append the key to a keytab."""
        self.run("sbin/kadmin.local", "add_principal", "-randkey", name)
        self.run("sbin/kadmin.local", "ktadd", "-k", keytab, name)

    def log_in(self, name):
        """Create a user, run kinit, and return the value of KRB5CCNAME for that user."""
        stem = self.directory / name.replace("/", "_").replace(":", "_")
        if not os.path.exists(f"{stem}.cache"):
            self.add(name, f"{stem}.keytab")
            self.run("bin/kinit", "-k", "-t", f"{stem}.keytab", "-c", f"FILE:{stem}.cache", name)
        return f"FILE:{stem}.cache"


@contextmanager
def running_realm(directory: Path):
    """Run a KDC, and configure this process and its children for it. Skips without the packages."""
    if not (DEBIAN / "usr/sbin/krb5kdc").exists():
        pytest.skip("Debian's krb5-kdc is not unpacked; `make test` fetches it")
    (port,) = free_ports(1, 0)
    path = directory / "krb5.conf"
    path.write_text(
        CONFIGURATION.format(realm=REALM, port=port, directory=directory, libraries=LIBRARIES)
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KRB5_CONFIG", str(path))
        patch.setenv("KRB5_KDC_PROFILE", str(path))
        patch.setenv("KRB5CCNAME", f"FILE:{directory}/no-tickets")
        patch.setenv("KRB5RCACHEDIR", str(directory))
        if _use_debian_build():
            patch.setenv("PYTHONPATH", str(PACKAGES), prepend=os.pathsep)
        pytest.importorskip("gssapi", exc_type=ImportError)
        realm = Realm(directory)
        realm.run("sbin/kdb5_util", "create", "-s", "-P", "only-for-tests")
        for service in ("quorate", "HTTP"):
            for host in ("127.0.0.1", "localhost"):
                realm.add(f"{service}/{host}", realm.keytab)
        command = [DEBIAN / "usr/sbin/krb5kdc", "-n"]
        with subprocess.Popen(command, env=_environment(), preexec_fn=end_with_parent) as kdc:
            try:
                wait_for(lambda: kdc.poll() is not None or _is_listening(port), "the KDC")
                assert kdc.poll() is None, (directory / "kdc.log").read_text()
                yield realm
            finally:
                kdc.terminate()


def _use_debian_build():
    """Make Debian's build of gssapi importable unless pip's is installed. It needs no compiler."""
    if importlib.util.find_spec("gssapi") is None:
        sys.path.append(str(PACKAGES))
    return str(PACKAGES) in sys.path


def _environment():
    return os.environ | {"LD_LIBRARY_PATH": f"{LIBRARIES}:{DEBIAN}/lib/{LIBRARIES.name}"}


def _is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
