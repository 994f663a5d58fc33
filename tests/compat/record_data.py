"""Records data that the installed release writes, in the given directory of `releases/`.

It must run as root: it enters new UTS, mount and PID namespaces, so that the data does not identify
the machine and no task outlives the recording. The result, `data.tar.xz`, contains:

    master/, agent/, rlog/       data directories of daemons that were killed with SIGKILL
    master.backup, rlog.backup   backups of the two logs
    expected/DAEMON.state        the release's dump of the state after the last entry
    expected/queries.json        the release's JSON output for commands that read this data
    home/, *.credentials         a user's login context, and the secrets of principals in the log
    examples/PAGE-N.py           the Python code blocks of the release's manual
"""

import json
import os
import pkgutil
import re
import shutil
import socket
import subprocess
import sys
import tarfile
import tomllib
from pathlib import Path

from .deployment import ADDRESSES, JOIN_TOKEN, Deployment
from .stored_state import LOG_DIRECTORIES, read_states
from .surface.sources import ROOT

DIRECTORY = Path("/tmp/quorate-compat")  # fixed, because an agent stores absolute paths
PACKED = ("master", "agent", "rlog", "master.backup", "rlog.backup", "expected", "examples")
PACKED_SINCE_0_2 = ("home", "web-team.credentials", "data-team.credentials")
QUERIES = [
    command
    for daemon in ("master", "rlog")
    for command in (
        f"log export --data-dir {daemon} --state",
        f"replay --data-dir {daemon} -o json",
        f"replay --backup {daemon}.backup -o json",
    )
]
HAS_IDENTITIES = (ROOT / "protocol/contexts.py").exists()  # Release 0.1.0 has none.

# No setting makes an agent take a snapshot, so this program shortens the snapshot interval.
AGENT = """
import functools, agent.main as main
main.LocalLogConfig = functools.partial(main.LocalLogConfig, snapshot_entries=32)
main.main()
"""


def fill_space(deployment, space, target=""):
    """Write keys, a lease and a journal."""

    def run(command):
        return deployment.quorate(f"{command} {target}").strip()

    run(f"state put {space} greeting hello")
    run(f"state put {space} deleted soon")
    run(f"state delete {space} deleted")
    token = run(f"state acquire {space} leader --ttl 86400 --holder replica-1")
    run(f"state put {space} fenced grüezi --held leader:{token}")
    epoch = run(f"journal claim {space} events")
    for record in ("first", "second", "third"):
        position = run(f"journal append {space} events {record} --epoch {epoch}")
        if record == "second":
            run(f"journal truncate {space} events {position} --epoch {epoch}")


def fill_cluster(deployment, name):
    """Create one of each kind of record, named after `name`."""
    quorate = deployment.quorate
    quorate(f"weight {name} 2.5")
    quorate(f"quota set {name} --guarantee cpus:1 --limit cpus:4;mem:2GiB")
    quorate(f"policy set {name} --least cpus:0.1 --sharers 2 --reclaim")
    quorate(f"reserve node1 {name} cpus:0.5;disk:64MiB --name {name} --label team=search")
    quorate(f"volume create node1 {name} 16MiB --name {name}")
    quorate(f"booking set {name} {name} --resources cpus:1 --from 2100-01-01T00:00 --for 2h")
    fill_space(deployment, name)

    run = "run --cpus 0.1 --mem 32MiB"
    quorate(f"{run} --name {name}-done --env GREETING=hello --shell", "echo $GREETING")
    quorate(f"{run} --name {name}-killed --detach -- sleep 600")
    quorate(f"kill {name}-killed-0")
    quorate(f"{run} --name {name}-running --detach --ports 2 --max-time 9000 -- sleep 600")
    # One of the two tasks ends, so that the journal of the kept run holds a task's status.
    script = "case $QUORATE_TASK_ID in *0) echo done;; *) sleep 600;; esac"
    keep = f"-m schedulers.run --cpus 0.1 --mem 32MiB --keep {name} -n 2 --shell"
    process = deployment.start(f"keep-{name}", *keep.split(), script)
    deployment.wait_until(lambda: f"run/{name}" in quorate("replay -o json"))
    deployment.wait_until(lambda: '"ended"' in quorate(f"journal read run/{name} logbook"))
    process.kill()


def add_team(deployment, name):
    """Create a principal with a group and a rule."""
    deployment.quorate(f"user add {name}-team --group {name} --out {name}-team.credentials")
    deployment.quorate(f"acl grant group:{name} developer --role {name}")


def write_data(deployment):
    quorate = deployment.quorate
    daemons = [deployment.start_member("master"), deployment.start_member("rlog")]
    if HAS_IDENTITIES:
        add_team(deployment, "web")
        quorate(f"token create --out {JOIN_TOKEN}")
    daemons.append(deployment.start_agent(program=("-c", AGENT)))
    deployment.wait_until(lambda: deployment.query("agents -o json"))
    standalone = f"--log {ADDRESSES['rlog']}"

    fill_cluster(deployment, "early")
    quorate("maintenance schedule early node1 --start +300d --for 1h --force")
    fill_space(deployment, "early", standalone)
    for address in ADDRESSES.values():
        quorate(f"log compact --masters {address}")

    if HAS_IDENTITIES:
        add_team(deployment, "data")
        quorate("acl enforce")
        quorate("login --context web --credentials web-team.credentials")
    fill_cluster(deployment, "late")
    quorate("maintenance cancel early")
    quorate("maintenance schedule late node1 --start +360d --for 1h --force")
    fill_space(deployment, "late", standalone)
    for volume in (DIRECTORY / "agent/volumes").iterdir():
        (volume / "file").write_text("kept in a volume\n")
    for daemon, address in ADDRESSES.items():
        quorate(f"log backup --masters {address} -o {daemon}.backup")
    for process in daemons:
        process.kill()
        process.wait()


def write_expected(deployment, storage):
    expected = DIRECTORY / "expected"
    expected.mkdir()
    for daemon, path in LOG_DIRECTORIES.items():
        with pkgutil.resolve_name(storage["open_archive"])(str(DIRECTORY / path)) as archive:
            _, final = read_states(archive, pkgutil.resolve_name(storage[daemon])())
        (expected / f"{daemon}.state").write_bytes(final)
    answers = {command: deployment.query(command) for command in QUERIES}
    for answer in answers.values():
        if "digest" in answer:
            del answer["digest"]  # it changes whenever a later release adds a field
    (expected / "queries.json").write_text(json.dumps(answers))


def write_examples():
    (DIRECTORY / "examples").mkdir()
    for page in [*(ROOT / "docs").glob("*.md"), *(ROOT / "docs/frameworks").glob("*.md")]:
        blocks = re.findall(r"^```python\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL)
        for number, code in enumerate(blocks, 1):
            (DIRECTORY / "examples" / f"{page.stem}-{number}.py").write_text(code)


def hide_machine_identity():
    """Replace the host name and the boot id. An agent that opens the data then sees a reboot."""
    socket.sethostname("node1")
    boot_id = DIRECTORY / "boot_id"
    boot_id.write_text("00000000-0000-0000-0000-000000000001\n")
    subprocess.run(["mount", "--bind", boot_id, "/proc/sys/kernel/random/boot_id"], check=True)


def record(release):
    DIRECTORY.mkdir()
    try:
        hide_machine_identity()
        with Deployment(DIRECTORY) as deployment:
            write_data(deployment)
            write_expected(
                deployment, tomllib.loads((release / "roots.toml").read_text())["storage"]
            )
        write_examples()
        with tarfile.open(release / "data.tar.xz", "w:xz") as tar:
            for name in PACKED + PACKED_SINCE_0_2 * HAS_IDENTITIES:
                tar.add(DIRECTORY / name, name, filter=_files_and_directories)
    finally:
        shutil.rmtree(DIRECTORY)


def _files_and_directories(member):
    return member if member.isfile() or member.isdir() else None


if __name__ == "__main__":
    if os.getpid() != 1:
        namespaces = ["unshare", "--uts", "--pid", "--mount-proc", "--kill-child"]
        os.execvp("unshare", [*namespaces, sys.executable, *sys.orig_argv[1:]])
    record(Path(sys.argv[1]))
