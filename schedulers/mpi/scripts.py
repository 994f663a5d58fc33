"""The shell scripts that the tasks of an MPI job run. They need only a POSIX shell.

The first node runs the installation's own mpiexec, with a script in place of ssh. That script
appends each remote command to the events file. The scheduler reads it there and passes it to the
standard input of the other node, which runs it.

An events file has one event on each line: `launch HOST COMMAND`, `failed RANK STATUS` or
`error TEXT`.
"""

import ipaddress
import shlex
from collections.abc import Sequence

from protocol.model.sandbox import SANDBOX_PATH
from schedulers.mpi.job import MpiJob, Node

EVENTS = "mpi-events"
NOT_FOUND = 127

SET_UP = f"""\
sandbox={SANDBOX_PATH}
[ "$sandbox" -ef "$QUORATE_SANDBOX" ] || sandbox=$QUORATE_SANDBOX
export QUORATE_MPI_EVENTS="$sandbox/{EVENTS}"
: >> "$QUORATE_MPI_EVENTS"
fail() {{ printf 'error %s\\n' "$1" >> "$QUORATE_MPI_EVENTS"; exit {NOT_FOUND}; }}
cd "$sandbox"
shell=$sandbox/mpi-shell
printf %s "$remote_shell" > "$shell" && chmod +x "$shell"
case $home in
"") command -v mpiexec > /dev/null ||
    fail "mpiexec is not on the PATH; name an MPI installation with --home, --uri or --image" ;;
*)  [ "${{home#/}}" != "$home" ] || home=$sandbox/$home
    [ -x "$home/bin/mpiexec" ] || fail "$home/bin/mpiexec is missing, or user $USER cannot run \\
it; --home must name an MPI installation that every agent has outside /tmp"
    export PATH="$home/bin:$PATH" ;;
esac
cd "$directory" 2> /dev/null || [ -z "$needs_directory" ] ||
    fail "the working directory $directory is missing, or user $USER cannot enter it"
export QUORATE_MPI_DIRECTORY="$PWD"
# UCX cannot connect two containers over loopback, so MPICH uses libfabric there if it has both.
[ "$FI_TCP_IFACE" != lo ] || case $(mpichversion --device 2> /dev/null) in
*ofi*) export MPICH_CH4_NETMOD="${{MPICH_CH4_NETMOD:-ofi}}" ;;
esac
"""

# MPICH does not end a job whose rank fails before MPI_Init, so each rank reports its own failure.
RANK = """\
trap : INT TERM USR1 USR2
cd "$QUORATE_MPI_DIRECTORY" || exit
if command -v "$1" > /dev/null; then "$@"; else
    printf 'error the program %s is not on the PATH or in %s\\n' "$1" "$PWD" \\
        >> "$QUORATE_MPI_EVENTS"
    exit 127
fi
status=$?
[ $status = 0 ] || echo "failed ${PMI_RANK:-$OMPI_COMM_WORLD_RANK} $status" >> "$QUORATE_MPI_EVENTS"
exit $status
"""

REMOTE_SHELL = """\
#!/bin/sh
while [ "${1#-}" != "$1" ]; do shift; done
if [ "$1" = "$QUORATE_MPI_FIRST_HOST" ]; then shift; exec /bin/sh -c "$*"; fi
printf 'launch %s\\n' "$*" >> "$QUORATE_MPI_EVENTS"
"""

# Hydra treats the exit of a remote shell as a failure, so its manual launcher is used. That prints
# one command for each host before the job's output.
HYDRA = """\
relay() {
    rm "$sandbox/mpi-output"
    while IFS= read -r line && [ "$line" != HYDRA_LAUNCH_END ]; do
        case $line in
        HYDRA_LAUNCH:*) (
            shift ${line##*--proxy-id}
            exec "$shell" "$1" "${line#HYDRA_LAUNCH:}" < /dev/null >&2
        ) & ;;
        *) printf '%s\\n' "$line" ;;
        esac
    done
    exec cat
}
hydra() {
    mkfifo "$sandbox/mpi-output" || exit
    relay $hosts < "$sandbox/mpi-output" & relay=$!
    exec 3<&0
    mpiexec -launcher manual "$@" <&3 3<&- > "$sandbox/mpi-output" & mpiexec=$!
    trap 'kill $mpiexec' TERM
    while wait $mpiexec; status=$?; kill -0 $mpiexec 2> /dev/null; do :; done
    wait $relay
    exit $status
}
"""

# At SIGTERM the daemon keeps running, so that mpiexec can pass the signal on to the ranks.
OTHER_NODE = """\
IFS= read -r command || exit
trap : TERM
eval "$command"
"""

OPEN_MPI_VARIABLES = {
    # The task's user and its CPUs have been decided by the cluster.
    "OMPI_ALLOW_RUN_AS_ROOT": "1",
    "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM": "1",
    "OMPI_MCA_hwloc_base_binding_policy": "none",
    "PRTE_MCA_hwloc_default_binding_policy": "none",
    "OMPI_MCA_rmaps_base_mapping_policy": "slot",
    "PRTE_MCA_rmaps_default_mapping_policy": "slot",
    # An agent refuses fixed ports that the task does not own, so the kernel chooses them.
    "OMPI_MCA_btl_tcp_port_min_v4": "0",
    "OMPI_MCA_btl_tcp_port_min_v6": "0",
    # Only the first node can start daemons. Version 4 reads the OMPI names.
    "OMPI_MCA_plm_rsh_no_tree_spawn": "1",
    "PRTE_MCA_plm_ssh_no_tree_spawn": "1",
}
# These libraries skip the loopback device unless they are told to use it.
LOOPBACK_VARIABLES = {"FI_TCP_IFACE": "lo", "OMPI_MCA_btl_tcp_if_include": "lo"}


def host_names(nodes: Sequence[Node]) -> list[str]:
    """Return a distinct name for each node in mpiexec's host list.

    mpiexec would merge agents that share a host, so all but the first get a loopback address.
    """
    names: list[str] = []
    for number, node in enumerate(nodes):
        is_shared = node.host in names
        names.append(str(ipaddress.IPv4Address("127.1.0.1") + number) if is_shared else node.host)
    return names


def default_variables(nodes: Sequence[Node]) -> dict[str, str]:
    """Return the variables of every node, which the job's own variables override."""
    is_local = all(_is_loopback(each.host) for each in nodes)
    return OPEN_MPI_VARIABLES | (LOOPBACK_VARIABLES if is_local else {})


def other_node_script(job: MpiJob) -> str:
    """Return the script of a node that waits for its command from mpiexec."""
    return _set_up(job) + OTHER_NODE


def first_node_script(job: MpiJob, nodes: Sequence[Node]) -> str:
    """Return the script that recognizes the MPI implementation and runs its mpiexec."""
    names = host_names(nodes)
    hosts = [f"{name}:{node.ranks}" for name, node in zip(names, nodes, strict=True)]
    hydra = ["-hosts", ",".join(hosts), "-localhost", nodes[0].host, "-genvnone", "-wdir", "/"]
    hydra += ["-prepend-rank"] if job.is_tagged else []
    hydra += ["-disable-hostname-propagation"] if names != [each.host for each in nodes] else []
    # Open MPI would match the first node's address to every daemon on the same machine.
    hosts[0] = f"localhost:{nodes[0].ranks}"
    open_mpi = ["--host", ",".join(hosts), "--leave-session-attached"]
    open_mpi += ["--tag-output"] if job.is_tagged else []
    programs = " : ".join(
        f'-n {each.ranks} /bin/sh -c "$rank" rank {shlex.join(each.command)}'
        for each in job.programs
    )
    rest = f"{shlex.join(job.options)} {programs}"
    return f"""{_set_up(job)}\
export QUORATE_MPI_FIRST_HOST={shlex.quote(names[0])}
hosts={shlex.quote(" ".join(names))}
rank={shlex.quote(RANK)}
{HYDRA}\
version=$(mpiexec --version 2>&1 < /dev/null)
case $version in
*HYDRA*) hydra {shlex.join(hydra)} {rest} ;;
*"Open MPI"* | *OpenRTE*)
    export OMPI_MCA_plm_rsh_agent="$shell" PRTE_MCA_plm_ssh_agent="$shell"
    exec mpiexec {shlex.join(open_mpi)} {rest} ;;
*) fail "$(command -v mpiexec) belongs to neither MPICH nor Open MPI; --version prints: \\
$(printf %s "$version" | tr '\\n' ' ')" ;;
esac
"""


def _set_up(job: MpiJob) -> str:
    values = {
        "home": job.home,
        "directory": job.directory,
        "needs_directory": "yes" if job.needs_directory else "",
        "remote_shell": REMOTE_SHELL,
    }
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items()) + SET_UP


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
