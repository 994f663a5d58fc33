"""Images of tests: built into an OCI layout, and served as a registry does."""

import base64
import gzip
import hashlib
import io
import json
import platform
import tarfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from agent.images.platforms import MACHINES
from tests.support.http_servers import QuietHandler, answering, respond

LOGIN = "alice:secret"
Files = Mapping[str, bytes | tarfile.TarInfo]


def member(
    name: str, kind: bytes = tarfile.REGTYPE, target: str = "", mode: int = 0o755
) -> tarfile.TarInfo:
    """A member without content."""
    entry = tarfile.TarInfo(name)
    entry.type, entry.linkname, entry.mode, entry.mtime = kind, target, mode, 1_000_000_000
    return entry


def pack(files: Files) -> bytes:
    """A layer: files by name, with their content or as a member that has none."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, content in files.items():
            entry = content if isinstance(content, tarfile.TarInfo) else member(name)
            body = b"" if isinstance(content, tarfile.TarInfo) else content
            entry.size = len(body)
            tar.addfile(entry, io.BytesIO(body))
    return gzip.compress(packed.getvalue(), 1, mtime=0)


def build(directory: Path, layers: Sequence[Files], tag: str = "1", **runtime: object) -> str:
    """Add an image to the layout in a directory; return its manifest's digest."""
    described = [_add(directory, pack(layer)) for layer in layers]
    config = _add(directory, json.dumps({"config": runtime}).encode())
    manifest = _add(directory, json.dumps({"config": config, "layers": described}).encode())
    for_others = {**manifest, "platform": {"os": "linux", "architecture": "vax"}}
    machine = MACHINES.get(platform.machine(), platform.machine())
    for_us = {**manifest, "platform": {"os": "linux", "architecture": machine}}
    inner = _add(directory, json.dumps({"manifests": [for_others, for_us]}).encode())
    inner["annotations"] = {"org.opencontainers.image.ref.name": tag}
    index = directory / "index.json"
    known = json.loads(index.read_text())["manifests"] if index.exists() else []
    index.write_text(json.dumps({"manifests": [*known, inner]}))
    (directory / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')
    return str(manifest["digest"])


def _add(directory: Path, content: bytes) -> dict[str, object]:
    digits = hashlib.sha256(content).hexdigest()
    blobs = directory / "blobs" / "sha256"
    blobs.mkdir(parents=True, exist_ok=True)
    (blobs / digits).write_bytes(content)
    return {"digest": f"sha256:{digits}", "size": len(content)}


def registry_of(layout: Path, *, is_open: bool = False) -> type[QuietHandler]:
    """A registry with the repository team/app, which is public or requires LOGIN.

    The handler's `requests` lists the method and the kind (token, manifests or blobs) of each
    request. Its `faults` maps such a pair to the statuses of the next responses; 0 drops the
    connection. Its `token` is the valid token.
    """

    def answer(handler: QuietHandler) -> None:
        path, _, query = handler.path.partition("?")
        shown = handler.headers.get("Authorization", "")
        request = (handler.command, "token" if path == "/token" else path.split("/")[-2])
        kind.requests.append(request)
        if kind.faults.get(request):
            if status := kind.faults[request].pop(0):
                respond(handler, status)
        elif path == "/token":
            login = f"Basic {base64.b64encode(LOGIN.encode()).decode()}"
            is_right = (is_open or shown == login) and "repository%3Ateam%2Fapp%3Apull" in query
            token = {"token": kind.token, "expires_in": 3000}
            respond(handler, 200 if is_right else 401, json.dumps(token).encode())
        elif shown != f"Bearer {kind.token}":
            realm = f'Bearer realm="http://{handler.headers["Host"]}/token",service="tests"'
            respond(handler, 401, WWW_Authenticate=realm)
        else:
            status, content = _find(layout, path)
            digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
            respond(handler, status, content, Docker_Content_Digest=digest)

    kind = answering(answer)
    kind.requests, kind.faults, kind.token = [], {}, "t1"
    return kind


def _find(layout: Path, path: str) -> tuple[int, bytes]:
    *_, kind, name = path.split("/")
    if not path.startswith("/v2/team/app/"):
        return 404, b""
    if kind == "manifests" and not name.startswith("sha256:"):
        tags = json.loads((layout / "index.json").read_text())["manifests"]
        found = [tag["digest"] for tag in reversed(tags) if name in tag["annotations"].values()]
        if not found:
            return 404, b""
        name = found[0]
    return 200, (layout / "blobs" / name.replace(":", "/")).read_bytes()


def files_of(root: Path) -> dict[str, bytes | tarfile.TarInfo]:
    """The files below a directory, as those of a layer."""
    paths = (path for path in root.rglob("*") if path.is_file())
    return {str(path.relative_to(root)): path.read_bytes() for path in paths}
