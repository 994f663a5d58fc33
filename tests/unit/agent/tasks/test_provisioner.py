"""What launches need is brought for each by itself."""

import asyncio
import contextlib
import gc
import os
import socketserver
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from http.server import SimpleHTTPRequestHandler
from pathlib import Path
from queue import Queue

import pytest

from agent.config import AgentConfig
from agent.disk.enforcer import DiskEnforcer
from agent.fetcher.fetcher import FetchFailed
from agent.fetcher.transfer import DiskFull
from agent.images.references import name_in_full
from agent.metrics_hooks import NullAgentHooks
from agent.paths import Paths, Sandbox
from agent.tasks.provisioner import FETCHING_MAX, PendingLaunch, Provisioner, is_local
from agent.tasks.sandbox import Account
from protocol.messages.values import Container, Image, Uri
from protocol.resources import parse_resources
from tests.support.http_servers import QuietHandler, answering, refusing_port, web
from tests.support.images import build
from tests.unit.agent.core.harness import launch_of

END_S_MAX = 60.0
QUICK_S = 20.0  # only ever spent by a test that fails
READ = """
import sys
from agent.fetcher.cancellation import Cancellation
from agent.fetcher.fsspec_source import FsspecFile

FsspecFile(sys.argv[1], Cancellation())
"""


class ThreadingTCPServer(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


def provisioner_of(tmp_path: Path, timeout_s: float = END_S_MAX) -> Provisioner:
    paths = Paths(str(tmp_path / "agent"))
    config = AgentConfig(
        work_dir=str(tmp_path / "agent"),
        insecure=True,
        fetch_blocked=(),
        fetch_timeout_s=timeout_s,
        fetch_schemes=("ftp",),
    )
    provisioner = Provisioner(config, paths, DiskEnforcer(paths), NullAgentHooks())
    provisioner.open()
    return provisioner


def start_of(uri: str = "", image: str = "") -> PendingLaunch:
    launch = launch_of()
    container = Container(image=Image(image))
    uris = (Uri(uri),) if uri else ()
    return PendingLaunch(
        replace(launch, description=replace(launch.description, uris=uris, container=container))
    )


@contextlib.contextmanager
def dripping(beginning: bytes) -> Iterator[tuple[int, Queue[bool]]]:
    """A server that begins an answer and never ends it.

    Yields its port and, for each call, True when it came and False when the caller hung up.
    """
    seen: Queue[bool] = Queue()

    class Answer(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            seen.put(True)
            with contextlib.suppress(OSError):
                self.request.sendall(beginning)
                while self.request.recv(4096):
                    pass
            seen.put(False)

    with ThreadingTCPServer(("127.0.0.1", 0), Answer) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield server.server_address[1], seen
        finally:
            server.shutdown()
            thread.join()


async def fetch(provisioner: Provisioner, start: PendingLaunch, directory: Path) -> None:
    sandbox = Sandbox(start.launch.framework_id, "t1", 1, directory)
    await provisioner.fetch(start, sandbox, None, None)


def start_for(principal: str, uri: str, framework_id: str = "") -> PendingLaunch:
    start = start_of(uri)
    launch = replace(start.launch, principal=principal)
    start.launch = replace(launch, framework_id=framework_id or launch.framework_id)
    return start


@contextlib.asynccontextmanager
async def hanging(
    provisioner: Provisioner, starts: list[PendingLaunch], directory: Path
) -> AsyncIterator[None]:
    """Fetch what never comes, until others have got theirs."""
    fetching = [asyncio.create_task(fetch(provisioner, start, directory)) for start in starts]
    yield
    assert not any(each.done() for each in fetching)
    for start in starts:
        start.cancelled.set()
    await asyncio.gather(*fetching, return_exceptions=True)


async def hear(seen: Queue[bool]) -> bool:
    return await asyncio.to_thread(seen.get, timeout=QUICK_S)


@pytest.mark.parametrize(
    ("uri", "beginning"),
    [
        ("http://127.0.0.1:{}/file", b"HTTP/1.1 200 OK\r\nX-a: "),
        ("http://127.0.0.1:{}/file", b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nx"),
        ("https://127.0.0.1:{}/file", b""),
        ("ftp://127.0.0.1:{}/file", b"220-"),
    ],
)
@pytest.mark.parametrize("is_late", [False, True])
def test_server_that_never_ends_is_left_when_nobody_waits_for_it(
    tmp_path: Path, uri: str, beginning: bytes, is_late: bool
) -> None:
    provisioner = provisioner_of(tmp_path, timeout_s=5.0 if is_late else END_S_MAX)

    async def scene() -> None:
        start = start_of(uri.format(port))
        fetching = asyncio.create_task(fetch(provisioner, start, tmp_path))
        assert await hear(seen)
        if not is_late:
            start.cancelled.set()
        with pytest.raises(FetchFailed, match="timed out after" if is_late else "cancelled"):
            await fetching
        assert not await hear(seen)

    with dripping(beginning) as (port, seen):
        asyncio.run(scene())


def test_fetch_that_nobody_waits_for_ends_without_a_word(tmp_path: Path) -> None:
    provisioner = provisioner_of(tmp_path)
    complaints: list[dict[str, object]] = []

    async def scene() -> None:
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: complaints.append(context))
        start = start_of(f"http://127.0.0.1:{port}/file")
        fetching = asyncio.create_task(fetch(provisioner, start, tmp_path))
        assert await hear(seen)
        start.cancelled.set()
        with pytest.raises(FetchFailed, match="cancelled"):
            await fetching
        await asyncio.to_thread(provisioner._fetching._threads.shutdown)

    with dripping(b"HTTP/1.1 ") as (port, seen):
        asyncio.run(scene())
    gc.collect()
    assert complaints == []


def test_reader_of_a_silent_server_ends_with_a_killed_agent() -> None:
    with dripping(b"220-") as (port, seen):
        agent = subprocess.Popen((sys.executable, "-c", READ, f"ftp://127.0.0.1:{port}/file"))
        try:
            assert seen.get(timeout=QUICK_S)
        finally:
            agent.kill()
            agent.wait()
        assert not seen.get(timeout=QUICK_S)


def test_user_whose_servers_hang_holds_up_nobody_else(tmp_path: Path) -> None:
    """However many frameworks that user has, and servers."""
    provisioner = provisioner_of(tmp_path)
    (tmp_path / "source").mkdir()
    (tmp_path / "source" / "file").write_text("content")

    async def scene(quick: str) -> None:
        uris = [f"http://{host}:{port}/file" for host in ("localhost", "127.0.0.1")]
        starts = [start_for("eve", uris[n % 2], f"f{n % 16}") for n in range(2 * FETCHING_MAX)]
        async with hanging(provisioner, starts, tmp_path):
            assert await hear(seen)
            for uri in (f"{quick}/file", f"{tmp_path}/source/file"):
                start = start_for("ann", uri)
                await asyncio.wait_for(fetch(provisioner, start, tmp_path), QUICK_S)

    with dripping(b"HTTP/1.1 ") as (port, seen), web(tmp_path / "source") as quick:
        asyncio.run(scene(quick))


def test_many_users_whose_servers_hang_hold_up_nobody_else(tmp_path: Path) -> None:
    """However many come before, and whether their servers are silent or drip."""
    provisioner = provisioner_of(tmp_path)
    (tmp_path / "source").mkdir()
    (tmp_path / "source" / "file").write_text("content")

    async def scene(quick: str) -> None:
        uri = f"http://127.0.0.1:{port}"
        starts = [start_for(f"p{n}", f"{uri}/{n}") for n in range(2 * FETCHING_MAX)]
        async with hanging(provisioner, starts, tmp_path):
            for _ in range(FETCHING_MAX):
                assert await hear(seen)
            start = start_for("ann", f"{quick}/file")
            await asyncio.wait_for(fetch(provisioner, start, tmp_path), QUICK_S)

    with dripping(b"HTTP/1.1 ") as (port, seen), web(tmp_path / "source") as quick:
        asyncio.run(scene(quick))


def test_task_is_brought_no_more_than_its_disk_holds(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(bytes(1 << 20))
    start = start_of(f"{tmp_path}/file")
    description = replace(start.launch.description, resources=parse_resources("disk:512KiB"))
    start.launch = replace(start.launch, description=description)
    with pytest.raises(FetchFailed, match=r"file: 1 MiB, but the task has disk:512KiB$"):
        asyncio.run(fetch(provisioner_of(tmp_path), start, tmp_path / "agent"))


def test_trouble_with_an_image_names_its_registry(tmp_path: Path) -> None:
    provisioner = provisioner_of(tmp_path)
    with refusing_port() as port:
        provisioner._image_rules = replace(provisioner._image_rules, registry=f"127.0.0.1:{port}")
        with pytest.raises(FetchFailed) as caught:
            asyncio.run(provisioner.pull(start_of(image="app"), Account()))
    assert str(caught.value) == f"image 127.0.0.1:{port}/app:latest: Connection refused"


@pytest.mark.skipif(os.geteuid() != 0, reason="images need root")
def test_image_is_not_lost_again_and_again_to_others_that_need_room(tmp_path: Path) -> None:
    provisioner = provisioner_of(tmp_path)
    layout = tmp_path / "layout"
    layout.mkdir()
    build(layout, [{"a": b"1"}, {"b": b"2"}], "1", Cmd=["/a"])

    def need_room(handler: QuietHandler) -> None:
        """Another launch finds the disk too full, whenever anything is asked for."""
        lacks = iter([DiskFull("full")])

        def bring() -> None:
            for lack in lacks:
                raise lack

        provisioner._retry_with_eviction(bring)
        SimpleHTTPRequestHandler.do_GET(handler)

    with web(tmp_path, answering(need_room)) as address:
        start = start_of(image=f"oci:{address}/layout:1")
        room = asyncio.run(provisioner.pull(start, Account()))
    assert [os.listdir(layer) for layer in room.layers] == [["b"], ["a"]]


def test_who_waited_for_a_place_in_vain_leaves_nothing_behind(tmp_path: Path) -> None:
    provisioner = provisioner_of(tmp_path)

    async def scene() -> None:
        starts = [start_of(f"http://127.0.0.1:{port}/{number}") for number in range(FETCHING_MAX)]
        fetching = [asyncio.create_task(fetch(provisioner, each, tmp_path)) for each in starts]
        assert await hear(seen)
        before = len(asyncio.all_tasks())
        for start in starts[FETCHING_MAX // 2 :]:
            start.cancelled.set()
        await asyncio.gather(*fetching[FETCHING_MAX // 2 :], return_exceptions=True)
        await asyncio.sleep(0)
        assert len(asyncio.all_tasks()) <= before // 2 + 1
        for start in starts:
            start.cancelled.set()
        await asyncio.gather(*fetching, return_exceptions=True)

    with dripping(b"HTTP/1.1 ") as (port, seen):
        asyncio.run(scene())


@pytest.mark.parametrize(
    ("name", "registry", "expected"),
    [
        ("app:1", "oci:/srv/images", True),
        ("oci:/srv/images/app:1", "docker.io", True),
        ("dir:/srv/root", "docker.io", True),
        ("file:///srv/app.tar", "docker.io", True),
        ("app:1", "oci:https://host", False),
        ("app:1", "docker.io", False),
        ("https://host/srv/app.tar", "docker.io", False),
    ],
)
def test_images_on_the_machine_wait_for_no_server(name: str, registry: str, expected: bool) -> None:
    assert is_local(name_in_full(name, registry)) == expected
