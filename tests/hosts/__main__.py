"""Start and control a test bed from the command line: `python -m tests.hosts --help`."""

import argparse
import hashlib
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.hosts.bed import SERVERS, Bed
from tests.hosts.deployment import deploy
from tests.hosts.host import Host
from tests.hosts.layout import DESCRIPTION
from tests.hosts.software import ROOT

# Each checkout has a bed of its own, outside the source tree.
DEFAULT_DIRECTORY = f"/var/tmp/quorate-bed-{hashlib.sha256(bytes(ROOT)).hexdigest()[:8]}"
POWER_COMMANDS = {
    "reboot": Host.reboot,
    "power-off": Host.power_off,
    "cut-power": Host.cut_power,
    "power-on": Host.power_on,
}


def parse_arguments():
    parser = argparse.ArgumentParser("python -m tests.hosts", description="Control a test bed.")
    parser.add_argument(
        "--bed",
        type=Path,
        default=os.environ.get("QUORATE_TEST_BED", DEFAULT_DIRECTORY),
        help="The bed's directory (default: $QUORATE_TEST_BED, or one for this checkout).",
    )
    commands = parser.add_subparsers(dest="command", required=True)
    revision_help = "The commit to install (default: the working tree)."
    start = commands.add_parser("start", help="Boot the hosts, install Quorate and deploy it.")
    start.add_argument("servers", nargs="*", default=SERVERS, help="The names of the servers.")
    start.add_argument("--revision", help=revision_help)
    start.add_argument("--no-deploy", action="store_true", help="Start no daemons.")
    run = commands.add_parser("run", help="Run a command on a host as ssh does, or open a shell.")
    run.add_argument("host")
    run.add_argument("words", nargs=argparse.REMAINDER)
    install = commands.add_parser("install", help="Install Quorate again. No daemon is restarted.")
    install.add_argument("hosts", nargs="*", help="The hosts to install on (default: all).")
    install.add_argument("--revision", help=revision_help)
    for name, method in POWER_COMMANDS.items():
        commands.add_parser(name, help=method.__doc__).add_argument("host")
    commands.add_parser("status", help="List the hosts.")
    commands.add_parser("stop", help=Bed.stop.__doc__)
    return parser.parse_args()


def start(arguments):
    if arguments.bed.exists():
        sys.exit(f"{arguments.bed} exists; stop its bed, or choose another directory with --bed")
    print("starting the hosts; the first start builds their files, which takes minutes", flush=True)
    bed = Bed.start(arguments.bed, tuple(arguments.servers), is_detached=True)
    bed.install(arguments.revision)
    if not arguments.no_deploy:
        deploy(bed)
    print_status(bed)
    print(f"Try: {sys.executable} -m tests.hosts --bed {arguments.bed} run client quorate doctor")


def print_status(bed):
    for host in bed.hosts:
        print(f"{host.dns_name:24} {host.address:14} {'on' if host.is_on else 'off'}")
    print(f"/shared on every host is {bed.shared}")


def main(arguments):
    if arguments.command == "start":
        start(arguments)
        return
    if not (arguments.bed / DESCRIPTION).exists():
        sys.exit(f"{arguments.bed} has no bed; start one with `make hosts`")
    bed = Bed(arguments.bed)
    match arguments.command:
        case "run":
            os.execvp("nsenter", bed[arguments.host].ssh_command(*arguments.words))
        case "install":
            bed.install(arguments.revision, [bed[name] for name in arguments.hosts] or None)
        case "status":
            print_status(bed)
        case "stop":
            bed.stop()
        case name:
            POWER_COMMANDS[name](bed[arguments.host])


if __name__ == "__main__":
    try:
        main(parse_arguments())
    except KeyError as error:
        sys.exit(error.args[0])
    except (
        pytest.skip.Exception,
        AssertionError,
        OSError,
        ValueError,
        subprocess.SubprocessError,
    ) as error:
        sys.exit(str(error))
