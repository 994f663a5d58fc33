"""The monitor: what a supervisor goes on as, once its task runs.

It waits for the task, ends all that belongs to it, and writes how it ended into the claim, for the
agent to read. It has the supervisor's pid, and 8 KiB of memory where Python keeps 2 MB. Who carries
the task's output, once there is any, is a child of it, a fork in the same program.
"""

import fcntl
import os
import signal
import sys

from agent.containerizer.linux.namespaces import open_signals
from agent.containerizer.programs import describe_program, open_program
from agent.containerizer.supervisor.log_forwarder import FREE, HANDLES, Carrier, find_code

NAME = "monitor"  # as long as that of who carries, who writes it over
AWAITED = (signal.SIGCHLD, signal.SIGTERM)
# Descriptors are those of who carries: 0 and 1 are read, 2 and 3 written; and the claim, 32, and
# one that tells of signals, 33. The working directory is the container's. `records.ENDING` tells
# what is in the claim. The environment names files: w… to which who carries writes, r… that are
# read at the end.
INSTRUCTIONS = {
    "x86_64": (
        "6a0f 5f 488b742408 b89d000000 0f05"  # prctl(PR_SET_NAME, its first argument)
        # on the stack: what is to be looked at, and pread(claim, end, CLAIM_BYTES, 0)
        "4989e7 48b80100000001000000 50 48ffc8 50 b021 50 4989e6 4881ec00080000 6a20 5f 4889e6"
        "ba00080000 4531d2 6a11 58 0f05"
        # the task, pid 1, who carries (0: nobody), whether one is to
        "448b2424 448b6c2404 31db 6a01 5d"
        # has somebody ended? wait4(-1, end.status, WNOHANG, end.usage)
        "6aff 5f 488d74240c 6a01 5a 4c8d542410 6a3d 58 0f05"
        "85c0 7e1d 4439e0 0f8494000000"  # if nobody: go on below; if the task: at its end
        # pid 1: forget it; who carries: there is to be another if it was killed; again
        "4439e8 7503 4531ed 39d8 75d2 31db 8b6c240c ebca"
        # poll(signals; if nobody carries: both pipes, too; for ever)
        "4c89f7 6a01 5e 85ed 7403 6a03 5e 6aff 5a 6a07 58 0f05"
        # if there is output: fork(), and again; if that fails, nanosleep(PAUSE) first
        "6641837e0600 7525 6a39 58 0f05 85c0 0f84cf010000 7806 89c3 31ed eb98 488d3d98010000 31f6"
        "6a23 58 0f05 eb88"
        # else rt_sigtimedwait(SIGCHLD and SIGTERM, 0, not at all, 8); at SIGTERM kill pid 1; again
        "488d3d70010000 31f6 488d156f010000 6a08 415a b880000000 0f05 83f80f 0f8564ffffff 4489ef"
        "e805000000 e957ffffff"
        "85ff 7408 6a09 5e 6a3e 58 0f05 c3"  # kill(pid, SIGKILL) if there is one
        # the end: kill who carries, and pid 1; wait4(-1, 0, 0, 0) until there is nobody
        "89df e8ecffffff 4489ef e8e4ffffff 6aff 5f 31f6 31d2 4531d2 6a3d 58 0f05 83f8f6 75ec"
        # for both pipes: what they hold, fcntl(pipe, F_GETPIPE_SZ)
        "6a01 5b 89df be08040000 6a48 58 0f05 89c5"
        # so much is written: lseek(file, 0, SEEK_END), splice(pipe, 0, file, 0, rest, NONBLOCK)
        "8d7b02 31f6 6a02 5a 6a08 58 0f05 89df 31f6 8d5302 4531d2 4189e8 6a02 4159 b813010000"
        "0f05 85c0 7e04 29c5 7fd3 ffcb 79c1"
        # for each variable r…: read(open(its value), the next ACCOUNT_BYTES, ACCOUNT_BYTES)
        "498b07 4d8d74c710 4c8da42400020000 498b3e 4983c608 4885ff 7427 803f72 75ef 4883c703 31f6"
        "6a02 58 0f05 89c7 4c89e6 ba00020000 31c0 0f05 4981c400020000 ebcd"
        # write it: pwrite(claim, end, CLAIM_BYTES, 0); if that fails, again after PAUSE, 600 times
        "bb58020000 6a20 5f 4889e6 ba00080000 4531d2 6a12 58 0f05 85c0 7914 488d3d86000000 31f6"
        "6a23 58 0f05 ffcb 75d7 eb5a"
        # and then that it is over: pwrite(claim, 1, 4, 8)
        "6a01 58 89442408 6a20 5f 488d742408 6a04 5a 6a08 415a 6a12 58 0f05"
        # does an agent live? flock(open(its lock), LOCK_SH | LOCK_NB), and close that; if not:
        "488d3d67000000 31f6 6a02 58 0f05 89c7 6a05 5e 6a49 58 0f05 83f8f5 7422 6a03 58 0f05"
        # have the disk keep it: fsync(claim), fsync(open(its directory))
        "6a20 5f 6a4a 58 0f05 488d3d53000000 31f6 6a02 58 0f05 89c7 6a4a 58 0f05"
        "31ff 6a3c 58 0f05"  # exit(0)
        # SIGTERM and SIGCHLD; no time; PAUSE; paths
        "0040010000000000 0000000000000000 0000000000000000 0000000000000000 00e1f50500000000"
        "2e2e2f2e2e2f636f 6e7461696e657273 2e6c6f636b002e00"
        # who carries: have its name; open(each variable w…, O_WRONLY)
        "4c89fc 48b86361727269657200 488b7c2408 488907 488b0424 4c8d74c410 498b3e 4983c608 4885ff"
        "7413 803f77 75ef 4883c703 6a01 5e 6a02 58 0f05 ebe1"
    ),
    "aarch64": (
        # as above
        "e00180d2 e10740f9 e81480d2 010000d4 fc030091 290080d2 2900c0f2 2a0500d1 4b850091"
        "ff8300d1 eb2b00a9 e90b00f9 f9030091 ff0320d1 000480d2 e1030091 020081d2 030080d2"
        "680880d2 010000d4 f3534029 15008052 36008052 00008092 e1330091 220080d2 e3430091"
        "882080d2 010000d4 1f000071 4d010054 1f00136b 60060054 1f00146b f403941a 1f00156b"
        "61feff54 15008052 f60f40b9 f0ffff17"
        # here poll(…) is ppoll(…, 0, 0), and fork() is clone(SIGCHLD, 0, 0, 0, 0)
        "e00319aa 210080d2 56000034 610080d2 020080d2 030080d2 280980d2 010000d4 290f4079"
        "49020035 200280d2 010080d2 020080d2 030080d2 040080d2 881b80d2 010000d4 80120034"
        "8000f837 f503002a 16008052 daffff17 a0100010 010080d2 a80c80d2 010000d4 d5ffff17"
        "400f0010 010080d2 420f0010 030180d2 281180d2 010000d4 1f3c0071 a1f9ff54 e003142a"
        "02000094 caffff17 80000034 210180d2 281080d2 010000d4 c0035fd6 e003152a faffff97"
        "e003142a f8ffff97 00008092 010080d2 020080d2 030080d2 882080d2 010000d4 1f280031"
        "21ffff54 35008052 e003152a 018180d2 280380d2 010000d4 f603002a a00a0011 010080d2"
        "420080d2 c80780d2 010000d4 e003152a 010080d2 a20a0011 030080d2 e403162a 450080d2"
        "880980d2 010000d4 1f000071 6d000054 d602006b 0cfeff54 b5060071 25fdff54"
        # and open(…) is openat(AT_FDCWD, …)
        "890340f9 9b0f098b 7b430091 fa030891 618740f8 c10100b4 29344038 3fc90171 81ffff54"
        "600c8092 020080d2 080780d2 010000d4 e1031aaa 024080d2 e80780d2 010000d4 5a030891"
        "f2ffff17 154b8052 000480d2 e1030091 020081d2 030080d2 880880d2 010000d4 0001f836"
        "00060010 010080d2 a80c80d2 010000d4 b5060071 81feff54 21000014 29008052 e90b00b9"
        "000480d2 e1230091 820080d2 030180d2 880880d2 010000d4 600c8092 81040010 020080d2"
        "080780d2 010000d4 f503002a a10080d2 080480d2 010000d4 1f2c0031 c0010054 e003152a"
        "280780d2 010000d4 000480d2 480a80d2 010000d4 600c8092 01030050 020080d2 080780d2"
        "010000d4 480a80d2 010000d4 000080d2 a80b80d2 010000d4 0040010000000000 0000000000000000"
        "0000000000000000 0000000000000000 00e1f50500000000 2e2e2f2e2e2f636f 6e7461696e657273"
        "2e6c6f636b002e00 9f030091 692c8cd2 494eaef2 29adccf2 490ee0f2 ea0740f9 490100f9 e90340f9"
        "fb6f298b 7b430091 618740f8 210100b4 29344038 3fdd0171 81ffff54 600c8092 220080d2"
        "080780d2 010000d4 f7ffff17"
    ),
}


def make_monitor() -> int:
    """Return a descriptor of the program, where one that carries can be run."""
    machine = os.uname().machine
    code = bytes.fromhex(INSTRUCTIONS[machine]) + find_code(machine)
    return open_program(NAME, describe_program(machine, code))


def become_monitor(program: int, claim: int, directory: str, carrier: Carrier) -> None:
    """Go on as the program. Raises: OSError.

    For who blocks all signals, and has prepared the claim. `directory`: that of the container.
    """
    files = {f"w{number:x}": path for number, path in enumerate(carrier.entrances())}
    files |= {f"r{number:x}": path for number, path in enumerate(carrier.places.accounts)}
    given = (*HANDLES.unpack(carrier.handles), claim, open_signals(AWAITED), program)
    os.chdir(directory)
    *moved, program = (fcntl.fcntl(each, fcntl.F_DUPFD_CLOEXEC, FREE + 2) for each in given)
    for each, target in zip(moved, (0, 1, 2, 3, FREE, FREE + 1), strict=True):
        os.dup2(each, target)
    os.execve(program, [NAME, *sys.argv], files)  # noqa: S606 - a shell is not wanted
