"""The carrier: takes what a task writes from pipes to its files.

A task has pipes because `> /dev/stdout` would empty a file. Who carries belongs to the container's
control groups, so a task that writes without end pays for that itself, and goes on when supervisor,
launcher and agent are gone. One of these lives for each container, so it is a program of a few
instructions and takes 8 KiB.
"""

import contextlib
import fcntl
import os
import signal
import struct
import sys

from agent.containerizer.cgroup_setup import CgroupPaths
from agent.containerizer.programs import describe_program, open_program

HANDLES = struct.Struct("4i")  # ends of the pipes that are read, files
PIPE_MODE = 0o622  # whoever the command becomes may open it again to write
CHUNK_BYTES = 1 << 20
SPLICE_NONBLOCK = 2
FREE = 32  # the program's descriptors are below; from 4 on they are of groups that it enters
MISSING = b"\n(output is missing here: it could not be written)\n"
# Descriptors 0 and 1 are read, 2 and 3 written. What a file does not take, as on a full disk, is
# dropped: the task shall not wait for it. MISSING is written before what the file takes next.
INSTRUCTIONS = {
    "x86_64": (
        "6a30 6a04 5b 89df 4889e6 6a01 5a 89d0 0f05 ffc3 83fb20 72ed"  # write("0") to 4 to 31
        "6a04 5f 83ceff 31d2 b8b4010000 0f05"  # close_range(4, the last, 0)
        "6a0f 5f 488b742410 b89d000000 0f05"  # prctl(PR_SET_NAME, its first argument)
        "48b80100000001000000 50 ffc8 480fbae820 50"  # have both looked at for something to read
        "4989e4 4881ec00100000 31ed"
        "4c89e7 6a02 5e 83caff 6a07 58 0f05 6a01 5b"  # again: poll(both, 2, -1); for each:
        "6641837cdc0600 7476"  # if there is something:
        "0fa3dd 731f e879000000 488d3580000000 6833000000 5a 6a01 58 0f05"  # if it missed some:
        "4885c0 7828 0fb3dd"  # write(file, MISSING, its length), or go on at read
        "e85a000000 89fa 89df 31f6 4531d2 41b800001000 4531c9 b813010000 0f05"
        "4885c0 7f2f 7416"  # splice(pipe, 0, file, 0, CHUNK_BYTES, 0); if that fails:
        "89df 4889e6 ba00100000 31c0 0f05 0fabdd 4885c0 7f17"  # read(pipe, stack, 4096): it missed
        "41830cdcff 418b3c24 41237c2408 7907"  # if nobody has it open any more: look no more at it
        "31ff 6a3c 58 0f05"  # if that holds for both: exit(0)
        "ffcb 0f8979ffffff e963ffffff"  # the next one, or again
        "8d7b02 31f6 6a02 5a 6a08 58 0f05 c3"  # before each write: lseek(file, 0, SEEK_END)
    ),
    "aarch64": (
        "09068052 e90f1ff8 93008052"  # as above
        "e003132a e1030091 220080d2 080880d2 010000d4 73060011 7f820071 23ffff54"
        "800080d2 01008012 020080d2 883680d2 010000d4 e00180d2 e10f40f9 e81480d2 010000d4"
        "ff0740d1 3400c0d2 95060091 f457bfa9 16008052"
        "e0030091 410080d2 020080d2 030080d2 280980d2 010000d4 330080d2"  # ppoll(both, 2, 0, 0)
        "f76f338b e00e4079 00050034"
        "c026d31a 20010036 28000094 e00318aa e1050010 620680d2 080880d2 010000d4 c001f8b7 d602390a"
        "20000094 e00313aa 010080d2 e20318aa 030080d2 0402a0d2 050080d2 880980d2 010000d4"
        "1f0000f1 6c020054 20010054"
        "e00313aa e1430091 020082d2 e80780d2 010000d4 d602192a 1f0000f1 4c010054"
        "00008012 e00200b9 e00340b9 e10b40b9 0000010a 8000f836"
        "000080d2 a80b80d2 010000d4"
        "730600f1 a5faff54 cdffff17"
        "39008052 3923d31a 780a0091 e00318aa 010080d2 420080d2 c80780d2 010000d4 c0035fd6"
    ),
}


def make_program() -> tuple[int, str]:
    """Return a descriptor of the program, or -1 and why it cannot be run here."""
    machine = os.uname().machine
    if machine not in INSTRUCTIONS:
        return -1, f"no program that carries it is known for {machine}"
    program = open_program("carrier", describe_program(machine, find_code(machine)))
    null = os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC)  # ends at once
    trial = _run(program, HANDLES.pack(null, null, null, null), [])
    os.close(null)
    if os.waitpid(trial, 0)[1] == 0:
        return program, ""
    os.close(program)
    return -1, "programs in memory cannot be run"


def find_code(machine: str) -> bytes:
    """Return its instructions, which may stand anywhere in a program."""
    return bytes.fromhex(INSTRUCTIONS[machine]) + MISSING


def open_pipe() -> tuple[int, int]:
    """Return the ends of a pipe for output."""
    reading, writing = os.pipe()
    os.fchmod(writing, PIPE_MODE)
    return reading, writing


class Carrier:
    """The supervisor's end: it starts the process, and keeps the pipes open whatever becomes of it.

    `pid`: 0 while there is none.
    """

    def __init__(self, program: int, handles: bytes, places: CgroupPaths) -> None:
        """Take what the task has sent: pipes and files, and its control groups."""
        self.pid = 0
        self.handles = handles
        self.places = places
        self._program = program

    def start(self) -> None:
        """Have what is written carried, at the cost of the container. Raises: OSError."""
        self.pid = _run(self._program, self.handles, self.entrances())

    def entrances(self) -> list[str]:
        """Return the files to which the process writes `0`.

        Where processes are counted, a task has as many as it asked for: this is none of them.
        """
        place, counting = self.places.birthplace, self.places.counting
        paths = [each for each in self.places.entrances if each != counting]
        return [*paths, f"{place}/cgroup.procs"] if place else paths

    def stop(self) -> None:
        """End the process, which loses nothing: what it had not written is still in the pipes."""
        if self.pid:
            os.kill(self.pid, signal.SIGKILL)
            os.waitpid(self.pid, 0)
            self.pid = 0

    def finish(self) -> None:
        """Write what is left when nobody writes any more; no more than was there, if one does."""
        handles = HANDLES.unpack(self.handles)
        for source, file in zip(handles[:2], handles[2:], strict=True):
            left = fcntl.fcntl(source, fcntl.F_GETPIPE_SZ)
            with contextlib.suppress(OSError):  # nothing is left, or the disk is full
                while left > 0 and (count := _splice(source, file, left)):
                    left -= count


def _splice(source: int, file: int, count: int) -> int:
    os.lseek(file, 0, os.SEEK_END)
    return os.splice(source, file, count, flags=SPLICE_NONBLOCK)


def _run(program: int, handles: bytes, paths: list[str]) -> int:
    """Return the pid of the program, a child of ours that enters the groups. Raises: OSError."""
    opened: list[int] = []
    moved: list[int] = []
    try:
        for path in paths:
            with contextlib.suppress(OSError):  # the group went away, as its container is ending
                opened.append(os.open(path, os.O_WRONLY | os.O_CLOEXEC))
        given = (program, *HANDLES.unpack(handles), *opened)
        moved += (fcntl.fcntl(each, fcntl.F_DUPFD_CLOEXEC, FREE) for each in given)
        streams = [(os.POSIX_SPAWN_DUP2, each, number) for number, each in enumerate(moved[1:])]
        nothing = [(os.POSIX_SPAWN_CLOSE, number) for number in range(len(streams), FREE)]
        # No copy of our memory is made for it, which is most of what a process of Python takes.
        path, argv = f"/proc/self/fd/{moved[0]}", ["carrier", *sys.argv]
        return os.posix_spawn(path, argv, {}, file_actions=[*streams, *nothing])
    finally:
        for each in (*opened, *moved):
            os.close(each)
