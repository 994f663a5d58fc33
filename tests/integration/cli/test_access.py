"""Operators look into running tasks: commands beside them, terminals, files."""

import fcntl
import os
import pty
import re
import struct
import subprocess
import sys
import termios
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.clusters import SLEEPER, Cluster, running_cluster, wait_for
from tests.support.containers import find_processes

BIG = 20 << 20  # more than is ever on its way


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    kept = (f"agents.output_bytes_max={1 << 20}",)
    with running_cluster(1, 1, tmp_path_factory.mktemp("cluster"), kept) as cluster:
        cluster.run("seen", SLEEPER)
        cluster.running("seen-0")
        yield cluster


def start(cluster: Cluster, *arguments: str, **streams: int) -> subprocess.Popen[bytes]:
    command = [sys.executable, "-m", "quorate.cli", *arguments]
    return subprocess.Popen(command, env=cluster.environment(), **streams)  # type: ignore[call-overload,no-any-return]


def test_exec_passes_streams_and_exit_status(cluster: Cluster) -> None:
    script = "pwd >&2; cat; exit 7"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    command = start(cluster, "exec", "seen-0", "--", "sh", "-c", script, **pipes)
    content = os.urandom(1 << 16) * (BIG >> 16)
    output, errors = command.communicate(content)
    assert output == content
    assert errors.decode().strip().startswith(f"{cluster.embedded.directory}/a1/sandboxes/")
    assert command.returncode == 7
    ran = cluster.quorate("exec", "seen-0", "nowhere")
    assert (ran.returncode, ran.stderr) == (127, "quorate: nowhere: not found in PATH\n")
    with open("/dev/full", "w") as full:
        command = start(
            cluster, "exec", "seen-0", "echo", stdout=full.fileno(), stderr=subprocess.PIPE
        )
        said = command.communicate()[1].decode()
    assert said == "quorate: cannot write the command's output: No space left on device\n"
    ran = cluster.quorate("exec", "gone-0", "true")
    assert (ran.returncode, "no running task gone-0" in ran.stderr) == (1, True)


def test_exec_gives_a_terminal_of_our_size(cluster: Cluster) -> None:
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 33, 99, 0, 0))
    script = "trap 'stty size; exit 3' WINCH; stty size; while :; do sleep 0.1; done"
    streams = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
    command = start(cluster, "exec", "-t", "seen-0", "--", "sh", "-c", script, **streams)
    said = b""
    while b"33 99" not in said:
        said += os.read(ours, 4096)
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 44, 88, 0, 0))
    command.send_signal(28)  # as the kernel does for whoever has the terminal as its own
    while b"44 88" not in said:
        said += os.read(ours, 4096)
    assert command.wait(60) == 3
    os.close(ours)
    os.close(theirs)


def test_command_ends_when_its_operator_goes(cluster: Cluster) -> None:
    script = "echo begun; sleep 3601"
    command = start(cluster, "exec", "seen-0", "--", "sh", "-c", script, stdout=subprocess.PIPE)
    assert command.stdout
    assert command.stdout.readline() == b"begun\n"
    inside = str(cluster.embedded.directory / "a1")
    wait_for(
        lambda: [line for line in find_processes(inside) if "sleep\\x003601" in line], "a sleep"
    )
    command.kill()
    command.communicate()
    wait_for(
        lambda: not [line for line in find_processes(inside) if "3601" in line], "the command's end"
    )


def test_files_are_listed_and_copied(cluster: Cluster, tmp_path: Path) -> None:
    make = "mkdir -p made/below; echo one > made/file; ln -s /etc/passwd made/below/link"
    make += "; mkfifo made/below/$(printf 'p\\033[2J')"
    make += "; mkdir $(printf 'made/d\\377') $(printf 'made/d\\376'); touch $(printf 'made/\\377')"
    assert cluster.quorate("exec", "seen-0", "--", "sh", "-c", make).returncode == 0
    assert [each["name"] for each in cluster.ask("files", "seen-0")] == ["made", "stderr", "stdout"]
    assert "4B" in cluster.quorate("files", "seen-0", "made/file").stdout
    assert cluster.quorate("files", "seen-0", "made/file", "--save", "-").stdout == "one\n"
    copied = cluster.quorate("files", "seen-0", "made", "--save", str(tmp_path / "copy"))
    assert copied.returncode == 0
    assert sorted(copied.stderr.splitlines()) == [
        "quorate: skipped made/below/link: symbolic link",
        "quorate: skipped made/below/p\\x1b[2J: not a regular file or directory",
        "quorate: skipped made/d\ufffd: it was deleted, or its name is not valid UTF-8",
        "quorate: skipped made/d\ufffd: it was deleted, or its name is not valid UTF-8",
        "quorate: skipped made/\ufffd: it was deleted, or its name is not valid UTF-8",
    ]
    assert "link@" in cluster.quorate("files", "seen-0", "made/below/link").stdout
    assert (tmp_path / "copy" / "file").read_text() == "one\n"
    assert list((tmp_path / "copy" / "below").iterdir()) == []
    refused = cluster.quorate("files", "seen-0", "made/below/link", "--save", "-")
    assert (refused.returncode, refused.stderr) == (
        1,
        "quorate: made/below/link: symbolic links are not followed\n",
    )


def test_what_is_not_kept_of_an_output_is_told(cluster: Cluster) -> None:
    cluster.quorate("run", "--name", "floods", "--", "seq", "1000000")
    for command in (("logs", "floods-0"), ("files", "floods-0", "stdout", "--save", "-")):
        ran = cluster.quorate(*command)
        lines = ran.stdout.splitlines()
        assert lines == [str(number) for number in range(1_000_001 - len(lines), 1_000_001)]
        missing = 6_888_896 - len(ran.stdout)
        assert missing > 5_000_000
        assert f"quorate: stdout: {missing:,} bytes are missing here" in ran.stderr


def test_attach_passes_on_input_and_its_end(cluster: Cluster) -> None:
    """A guest who has none himself leaves the task's to others."""
    script = """
while sleep 0.1; do echo beat >&2; done &
while read word; do echo "got $word"; done
kill $!; exit 5
"""
    ran = cluster.quorate("run", "-d", "--stdin", "--name", "hears", "--shell", script)
    assert ran.returncode == 0, ran.stderr
    cluster.running("hears-0")
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    guest = start(cluster, "attach", "hears-0", stdin=subprocess.DEVNULL, **pipes)
    assert guest.stderr
    assert guest.stderr.readline() == b"beat\n"
    attached = start(cluster, "attach", "hears-0", stdin=subprocess.PIPE, **pipes)
    output, errors = attached.communicate(b"one\ntwo\n")
    assert (attached.returncode, output) == (5, b"got one\ngot two\n"), errors
    assert (guest.communicate()[0], guest.returncode) == (output, 5)
    assert cluster.quorate("logs", "hears-0").stdout == output.decode()
    refused = cluster.quorate("attach", "seen-0")
    assert (refused.returncode, "neither a terminal nor open input" in refused.stderr) == (1, True)


def test_attached_who_reads_too_slowly_is_told_what_was_missed(cluster: Cluster) -> None:
    script = ("--shell", "read word; exec seq 1000000")
    cluster.quorate("run", "-d", "--stdin", "--name", "hurries", *script)
    cluster.running("hurries-0")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    attached = start(cluster, "attach", "hurries-0", **pipes)
    assert attached.stdin
    attached.stdin.write(b"go\n")
    attached.stdin.flush()
    wait_for(lambda: (cluster.task("hurries-0") or {})["state"] == "FINISHED", "its end")
    output, errors = attached.communicate()
    missed = re.fullmatch(r"quorate: ([\d,]+) bytes were written too fast.*\n", errors.decode())
    assert missed, errors
    lacking = 6_888_896 - len(output)
    assert 0 <= int(missed[1].replace(",", "")) - lacking < 100  # ends of lines that were cut off


def test_attached_terminal_is_left_and_found_again(cluster: Cluster) -> None:
    assert cluster.quorate("run", "-d", "--tty", "--name", "shell", "--", "sh").returncode == 0
    cluster.running("shell-0")
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 33, 99, 0, 0))
    for typed, answer, end in (
        (b"stty size\n", b"33 99", b"\x10\x11"),
        (b"echo a''gain\n", b"again", b"exit 3\n"),
    ):
        streams = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
        os.write(ours, typed)  # as who knows what comes next
        attached = start(cluster, "attach", "shell-0", **streams)
        said = b""
        while answer not in said:
            said += os.read(ours, 4096)
        os.write(ours, end)
        assert attached.wait(60) == (3 if end == b"exit 3\n" else 0)
    os.close(ours)
    os.close(theirs)


def test_followed_output_goes_on_when_its_agent_restarts(cluster: Cluster, tmp_path: Path) -> None:
    script = "echo one; until [ -e go ]; do sleep 0.05; done; echo two"
    cluster.run("told", script)
    cluster.running("told-0")
    followed = tmp_path / "followed"
    with followed.open("wb") as sink:
        command = [sys.executable, "-m", "quorate.cli", "logs", "-f", "told-0"]
        follower = subprocess.Popen(command, stdout=sink, env=cluster.environment())
    wait_for(lambda: followed.read_text() == "one\n", "the first line")
    cluster.embedded.agents[0].kill()
    assert cluster.quorate("exec", "told-0", "--", "touch", "go").returncode == 1
    cluster.settle()
    assert cluster.quorate("exec", "told-0", "--", "touch", "go").returncode == 0
    assert follower.wait(60) == 0
    assert followed.read_text() == "one\ntwo\n"
