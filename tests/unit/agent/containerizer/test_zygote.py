"""The process that forks supervisors for the launcher."""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

# A launcher that is killed while its zygote forks for it; what goes on behind it is a second one.
LAUNCHER = """
import os, signal, socket, struct, sys
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.supervisor.zygote import PLAIN, Zygote
from agent.containerizer.supervisor.supervisor import LauncherState

signal.signal(signal.SIGPIPE, signal.SIG_IGN)
try:
    zygote = Zygote(LauncherState("", "0", TemplateNamespaces()))
finally:
    open(sys.argv[1], "a").write("I am the launcher\\n")
os.kill(zygote.pid, signal.SIGSTOP)
ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
rights = (socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("2i", theirs.fileno(), theirs.fileno()))
zygote._socket.sendmsg([PLAIN], [rights])
print(zygote.pid, flush=True)
os._exit(0)
"""


def test_zygote_ends_with_the_launcher_that_it_forks_for(tmp_path: Path) -> None:
    witness = tmp_path / "witness"
    ours, theirs = socket.socketpair()  # ends for us when the last of them has
    words = [sys.executable, "-c", LAUNCHER, str(witness)]
    with theirs:
        launcher = subprocess.Popen(
            words, stdout=subprocess.PIPE, stderr=theirs.fileno(), start_new_session=True
        )
    assert launcher.stdout is not None
    with launcher, ours:
        zygote = int(launcher.stdout.readline())
        launcher.wait()
        os.kill(zygote, signal.SIGCONT)
        assert ours.recv(4096) == b""
    assert witness.read_text() == "I am the launcher\n"


# A zygote that is killed between a fork and the word of it.
KILLED = """
import os, signal
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.supervisor.zygote import Zygote
from agent.containerizer.supervisor.pool import Pool
from agent.containerizer.supervisor.supervisor import LauncherState

forked, fork = [], Zygote.fork

def fork_and_die(zygote, link, orders, *, is_namespaced):
    forked.append(fork(zygote, link, orders, is_namespaced=is_namespaced))
    if len(forked) == 1:
        raise ConnectionResetError
    return forked[-1]

Zygote.fork = fork_and_die
pool = Pool(False, LauncherState("", "0", TemplateNamespaces()))
pool.refill()
print(os.waitpid(forked[0], 0)[1], len(forked), flush=True)
pool.clear()
"""


def test_supervisor_that_nobody_heard_of_ends() -> None:
    """Else it and the next one would both wait for the same container."""
    words = [sys.executable, "-c", KILLED]
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=60)
    assert done.stdout == "0 2\n", done.stderr
