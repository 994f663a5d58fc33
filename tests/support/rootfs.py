"""Small root file systems for tests: a few programs of this machine with their libraries."""

import re
import shutil
import subprocess
from pathlib import Path

PROGRAMS = ("sh", "cat", "id", "ls", "touch", "mkdir", "stat", "sleep")


def make_root(root: Path) -> Path:
    """Make a root with a shell and little else; return it."""
    for name in ("bin", "etc"):
        (root / name).mkdir(parents=True)
    for name in PROGRAMS:
        program = shutil.which(name, path="/bin:/usr/bin")
        assert program is not None
        shutil.copy(program, root / "bin" / name)
        needs = subprocess.run(["ldd", program], capture_output=True, text=True, check=True).stdout
        for library in re.findall(r"(/\S+) \(", needs):
            place = root / library.lstrip("/")
            place.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, place)
    (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\nweb:x:33:34::/:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\nwww:x:34:\nlogs:x:35:web\n")
    return root
