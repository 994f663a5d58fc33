"""Compile the files in `proto/` into the descriptor set that `schema.py` loads.

`make generate` runs this module, and `make check` runs it with `--check`.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from quorate.gateway.mesos.wire.schema import DESCRIPTORS_FILE

SOURCES = Path(__file__).parent / "proto"
TARGET = Path(__file__).parent / DESCRIPTORS_FILE


def compile_descriptors() -> bytes:
    names = sorted(each.name for each in SOURCES.glob("*.proto"))
    with tempfile.NamedTemporaryFile() as output:
        options = [f"--proto_path={SOURCES}", f"--descriptor_set_out={output.name}"]
        command = [sys.executable, "-m", "grpc_tools.protoc", "--include_imports"]
        subprocess.run([*command, *options, *names], check=True)
        return Path(output.name).read_bytes()


def main() -> None:
    descriptors = compile_descriptors()
    if "--check" not in sys.argv[1:]:
        TARGET.write_bytes(descriptors)
    elif not TARGET.exists() or TARGET.read_bytes() != descriptors:
        sys.exit(f"{TARGET} is out of date; run `make generate`")


if __name__ == "__main__":
    main()
