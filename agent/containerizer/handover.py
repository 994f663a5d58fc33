"""A process lends its memory to a child, and sleeps until that has become its command.

A copy of Python's memory, and taking it apart before the command, were half of what a container
took to start. Both have one stack, so who sleeps may not touch it: what it does is written out here
in instructions, as there may be no compiler. Where a machine allows no such code, a copy does it.
"""

import ctypes
import os
import signal
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, NoReturn

from agent.containerizer.linux.namespaces import (
    CLONE_ARGS,
    CLONE_INTO_CGROUP,
    CLONE_PARENT,
    block_signals,
    fork_into_cgroup,
    fork_raw,
    libc,
)

CLONE_VM, CLONE_CHILD_CLEARTID = 0x100, 0x200000
PAGE_BYTES = 4096
PRIVATE_MEMORY = 0x22  # MAP_PRIVATE | MAP_ANONYMOUS
READ, WRITE, EXECUTE = 1, 2, 4
LEND = {  # of a function (arguments of clone3, their size, `Loan.state`, `_take_turn`)
    "x86_64": (
        "53 55 4154 4889d5 4889cb b8b3010000 0f05"  # clone3(arguments, size)
        "85c0 7439 7826 4189c4"  # the child goes on below; return if there is none
        "4889ef 31f6 ba01000000 4531d2 b8ca000000 0f05"  # futex(state, FUTEX_WAIT, 1, 0)
        "837d0000 75e6"  # again unless its first word is 0
        "837d0400 7408 4489e0 415c 5d 5b c3"  # return the pid, unless the second word is 0:
        "bf01000000 b8e7000000 0f05"  # exit_group(1)
        "4889c7 ffd3 4885c0 741f"  # the child: take a turn with what the last one came to
        "c7450401000000 488b38 488b7008 488b5010 b83b000000 0f05"  # state[1] = 1; execve(…)
        "83650400 ebd7"  # if that fails: state[1] = 0, and another turn
        "c7450401000000 bf7f000000 b8e7000000 0f05"  # or no other: state[1] = 1; exit_group(127)
    ),
    "aarch64": (
        "fd7bbda9 f35301a9 f51300f9 f30302aa f40303aa"
        "683680d2 010000d4 a00200b4 a001f8b7 f50300aa"
        "e00313aa 010080d2 220080d2 030080d2 480c80d2 010000d4 610240b9 21ffff35"
        "610640b9 c1000034 e00315aa f51340f9 f35341a9 fd7bc3a8 c0035fd6"
        "200080d2 c80b80d2 010000d4"
        "80023fd6 200100b4 21008052 610600b9 020840f9 000440a9 a81b80d2 010000d4"
        "7f0600b9 f7ffff17 21008052 610600b9 e00f80d2 c80b80d2 010000d4"
    ),
}
REPLACE = {  # of a function (arguments of clone3, their size, `Loan.state`)
    "x86_64": (
        "4989f8 4989d1 31ff b8da000000 0f05"  # set_tid_address(0): our end is to wake nobody
        "4c89c7 b8b3010000 0f05 85c0 7f13 7410"  # clone3(arguments, size); the child returns
        "4989c0 4c89cf b8da000000 0f05 4c89c0 c3"  # if that fails, all is as before
        "31ff b8e7000000 0f05"  # exit_group(0)
    ),
    "aarch64": (
        "e40300aa e50301aa e60302aa 000080d2 080c80d2 010000d4"
        "e00304aa e10305aa 683680d2 010000d4 e00000b4 e000f8b6"
        "e40300aa e00306aa 080c80d2 010000d4 e00304aa c0035fd6"
        "000080d2 c80b80d2 010000d4"
    ),
}
MISLEADING = (FileNotFoundError, NotADirectoryError)  # of a path that others were tried beside

Instructions = Callable[..., int]


class Program:
    """What a process becomes: the first of some paths that can be run."""

    def __init__(
        self,
        paths: Sequence[str],
        argv: Sequence[str],
        environment: Mapping[str, str],
        on_fault: Callable[[OSError], None],
    ) -> None:
        """`on_fault` is told why none could. Raises: ValueError."""
        self._paths = [_encode(path) for path in paths]
        self._words = (_list(argv), _list([f"{k}={v}" for k, v in environment.items()]))
        self._request = (ctypes.c_void_p * 3)(0, *map(ctypes.addressof, self._words))
        self._on_fault = on_fault
        self._fault: OSError | None = None

    def choose(self, error: int) -> int:
        """Return where the next attempt is described, 0: there is none; the last met an error."""
        if error:
            fault = OSError(error, os.strerror(error))
            if self._fault is None or isinstance(self._fault, MISLEADING):
                self._fault = fault
        if not self._paths:
            if self._fault:
                self._on_fault(self._fault)
            return 0
        path = ctypes.c_char_p(self._paths.pop(0))
        self._request[0] = ctypes.cast(path, ctypes.c_void_p)
        self._tried = path  # keeps it in memory
        return ctypes.addressof(self._request)


def _encode(word: str) -> bytes:
    encoded = os.fsencode(word)
    if b"\0" in encoded:
        raise ValueError("embedded null byte")
    return encoded


def _list(words: Sequence[str]) -> ctypes.Array[ctypes.c_char_p]:
    return (ctypes.c_char_p * (len(words) + 1))(*map(_encode, words), None)


class Loan(NamedTuple):
    """Memory that is lent: to whom, and where the kernel and they say that it is free again."""

    take_turn: Callable[[int], int]
    state: ctypes.Array[ctypes.c_int]  # 1 until the child has left, and whether in order


_loans: list[Loan] = []  # who borrows may lend, too


def _take_turn(error: int) -> int:
    return _loans[-1].take_turn(-error)


def _load(texts: Mapping[str, str], *kinds: type) -> Instructions | None:
    """Return instructions as a function; None where they cannot be had."""
    code = bytes.fromhex(texts.get(os.uname().machine, ""))
    libc.mmap.restype = ctypes.c_void_p
    wanted = (None, PAGE_BYTES, READ | WRITE, PRIVATE_MEMORY, -1, ctypes.c_long(0))
    place = ctypes.c_void_p(libc.mmap(*wanted) if code else -1)
    if place.value is None or place.value == ctypes.c_void_p(-1).value:
        return None
    ctypes.memmove(place, code, len(code))
    if libc.mprotect(place, PAGE_BYTES, READ | EXECUTE):  # some machines allow nobody new code
        return None
    return ctypes.PYFUNCTYPE(ctypes.c_long, *kinds)(place.value)


def _is_private() -> bool:
    """Whether nobody gets at the memory of a process that has become another user."""
    try:
        with open("/proc/sys/fs/suid_dumpable", encoding="ascii") as file:
            return file.read().strip() != "1"
    except OSError:  # who knows
        return False


# Once, for all that a launcher forks.
_turn = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_long)(_take_turn)
_arguments = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_void_p)
_lend = _load(LEND, *_arguments, type(_turn)) if _is_private() else None
_replace = _load(REPLACE, *_arguments)


def lend(begin: Callable[[], Program | None]) -> int:
    """Have a child run `begin`, which raises nothing, and become the program that it returns.

    Returns its pid, once it is that or over; if a copy of our memory had to do, at once. Only for
    who has a single thread and blocks all signals; the child blocks none any more. When it is
    killed before, our memory is not in order, and we end too. Raises: OSError.
    """
    chosen: list[Program] = []

    def take_turn(error: int) -> int:
        if not error:
            if program := begin():
                chosen.append(program)
            block_signals()
        return chosen[0].choose(error) if chosen else 0

    if _lend is None:
        return fork_raw() or _go_on(take_turn)
    finders = list(sys.meta_path)
    _loans.append(Loan(take_turn, (ctypes.c_int * 2)(1, 0)))
    word = ctypes.addressof(_loans[-1].state)
    flags = CLONE_VM | CLONE_CHILD_CLEARTID
    arguments = CLONE_ARGS.pack(flags, 0, word, 0, signal.SIGCHLD, 0, 0, 0, 0, 0, 0)
    pid = _lend(arguments, len(arguments), word, _turn)
    _loans.pop()
    sys.meta_path[:] = finders
    if pid < 0:
        raise OSError(-pid, f"clone3: {os.strerror(-pid)}")
    return pid


def shares_memory() -> bool:
    """Whether who borrows ours is its program, or over, when `lend` returns."""
    return _lend is not None


def _go_on(take_turn: Callable[[int], int]) -> NoReturn:
    """Be the child in a copy of the memory."""
    error = 0
    try:
        while place := take_turn(error):
            libc.execve(*map(ctypes.c_void_p, (ctypes.c_void_p * 3).from_address(place)))
            error = ctypes.get_errno()
    finally:
        os._exit(127)


def replace_self(group: str) -> None:
    """Go on as a new child of our parent, born in a control group of version 2. Raises: OSError.

    For who runs in borrowed memory, or a copy of it.
    """
    if _lend is None or _replace is None:
        if fork_into_cgroup(group, CLONE_PARENT):
            os._exit(0)
        return
    handle = os.open(group, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    word = ctypes.addressof(_loans[-1].state)
    flags = CLONE_VM | CLONE_PARENT | CLONE_CHILD_CLEARTID | CLONE_INTO_CGROUP
    arguments = CLONE_ARGS.pack(flags, 0, word, 0, 0, 0, 0, 0, 0, 0, handle)
    number = -_replace(arguments, len(arguments), word)
    os.close(handle)
    if number:
        raise OSError(number, f"clone3 {group}: {os.strerror(number)}")


def forget_imports() -> None:
    """Import nothing from now on, for files are another's. Who lent us its memory still can."""
    sys.meta_path.clear()
