"""Build the Debian tree that each test host gets a copy of."""

import shutil
import subprocess

from tests.support.third_party import cached, require_programs, run_installer

SUITE = "bookworm"
# The hosts have no route to a mirror, so the tree has every package that they need.
PACKAGES = (
    *("systemd", "systemd-sysv", "dbus", "openssh-server", "openssh-client", "iproute2", "procps"),
    *("curl", "git", "python3-venv"),  # The deployment page installs these.
)
UNUSED_DIRECTORIES = ("usr/share/doc", "usr/share/locale", "var/cache/apt", "var/lib/apt/lists")


def base_tree():
    """Return the cached tree, and build it on first use."""
    require_programs("debootstrap")
    return cached("hosts-tree", (SUITE, PACKAGES), _build) / "root"


def _build(directory):
    root = directory / "root"
    root.mkdir(parents=True)
    options = ("--variant=minbase", f"--include={','.join(PACKAGES)}")
    # In a mount namespace, an interrupted debootstrap leaves no mount inside the cache.
    run_installer(
        "unshare", "--mount", "debootstrap", *options, SUITE, root, *_debian_mirrors()[:1]
    )
    for name in UNUSED_DIRECTORIES:
        shutil.rmtree(root / name)
        (root / name).mkdir()
    for name in ("etc/apt/sources.list", "etc/resolv.conf", "etc/machine-id"):
        (root / name).write_text("")
    for path in (*root.glob("etc/ssh/ssh_host_*"), *root.glob("var/lib/dbus/machine-id")):
        path.unlink()


def _debian_mirrors():
    """Return the Debian mirrors that apt uses. Without one, debootstrap uses its own default."""
    if not shutil.which("apt-get"):
        return []
    query = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    return subprocess.check_output(query, text=True).split()
