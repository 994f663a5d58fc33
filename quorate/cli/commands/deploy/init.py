"""Implementation of `quorate init`: validate the arguments, generate secrets and write files."""

import math
import os
import re
import secrets
import shlex
import shutil
import sys
from contextlib import suppress
from pathlib import Path

from observability.diagnosis.settings import is_loopback
from protocol.model.access import validate_name
from protocol.model.identities import BootstrapScheduler
from protocol.parsing.addresses import is_host, parse_address, split_addresses
from protocol.parsing.durations import parse_seconds
from protocol.parsing.text_files import expand_home
from protocol.security.bootstrap import Bootstrap, BootstrapToken, format_bootstrap
from protocol.security.directory import make_secret_verifier
from protocol.security.secrets_key import new_key_file
from protocol.security.tokens import TTL_NS_MAX, JoinToken, new_token
from protocol.support.private_files import open_private
from protocol.support.text import count_of
from protocol.transport.sockets import format_address
from quorate.cli.commands.deploy import templates
from quorate.cli.commands.deploy.installer import INSTALLER, installer_script
from quorate.cli.commands.deploy.plan import AGENT, CONSOLE_PORT, MASTER_PORT, SCHEDULER, Plan
from quorate.cli.target import CommandError, MisuseError

ADMIN_CREDENTIALS = "admin.credentials"
MASTER_PRINCIPAL = "master"
MASTERS_MAX = 9  # Each further voter slows every commit.
SECRET_BYTES = 24


def make_plan(
    masters: str,
    out: str,
    cluster: str,
    admin: str,
    token_ttl: str,
    program: str,
    in_place: bool | None,
) -> Plan:
    """Validate the arguments. Raises: MisuseError."""
    addresses = _parse_masters(masters)
    hosts = [parse_address(address)[0] for address in addresses]
    is_in_place = all(map(is_loopback, addresses)) if in_place is None else in_place
    if len(set(hosts)) < len(hosts) and not is_in_place:
        raise MisuseError(
            "--masters: two masters share a host; use separate hosts, or --in-place for a trial"
        )
    if any(map(is_loopback, addresses)) and not all(map(is_loopback, addresses)):
        raise MisuseError("--masters: other hosts cannot reach a master at a loopback address")
    if problem := validate_name(admin):
        raise MisuseError(f"--admin: {problem}")
    if admin == MASTER_PRINCIPAL:
        raise MisuseError(f"--admin: {admin} is the masters' own principal; choose another name")
    if not re.fullmatch(r"\w[\w.-]{0,62}", cluster):
        raise MisuseError("--cluster: use 1 to 63 letters, digits and _ . -")
    try:
        token_ttl_s = math.ceil(parse_seconds(token_ttl, 1, TTL_NS_MAX / 1e9))
    except ValueError as error:
        raise MisuseError(f"--token-ttl: {error}") from None
    program = program or str(Path(sys.executable).with_name("quorate"))
    if not program.startswith("/") or not program.isprintable() or set(program) & set("\"'\\"):
        raise MisuseError("--program: give an absolute path without quotes or backslashes")
    directory = os.path.abspath(expand_home(out))
    if not out or not directory.isprintable():
        raise MisuseError("--out: give a directory whose path has only printable characters")
    return Plan(addresses, Path(directory), cluster, admin, token_ttl_s, program, is_in_place)


def _parse_masters(text: str) -> tuple[str, ...]:
    addresses: list[str] = []
    for word in split_addresses(text):
        bare = word.removeprefix("[").removesuffix("]")
        try:
            host, port = (bare, MASTER_PORT) if is_host(bare) else parse_address(word)
        except ValueError as error:
            raise MisuseError(f"--masters: {error}") from None
        if host in ("0.0.0.0", "::") or not host.isprintable():  # noqa: S104
            raise MisuseError(f"--masters: {word!r} is not an address that other hosts can reach")
        address = format_address(host, port)
        if address.lower() in map(str.lower, addresses):
            raise MisuseError(f"--masters: {address} is listed twice")
        addresses.append(address)
        if len(addresses) > MASTERS_MAX:
            break
    if not 1 <= len(addresses) <= MASTERS_MAX:
        raise MisuseError(f"--masters: list 1 to {MASTERS_MAX} masters; most clusters have 3 or 5")
    return tuple(addresses)


def initialize(plan: Plan) -> None:
    """Write the files and print the next steps. Raises: CommandError, OSError."""
    write_files(plan)
    count = len(plan.masters)
    if count % 2 == 0:
        sys.stderr.write(
            f"quorate: {count} masters tolerate no more failures than {count - 1}; "
            "use an odd number\n"
        )
    sys.stdout.write(_describe(plan))


def new_secret() -> str:
    """Return a random secret for a credentials file."""
    return secrets.token_hex(SECRET_BYTES)


def make_bootstrap(
    admin: str, secret: str, token: JoinToken, token_ttl_s: int, scheduler_secret: str = ""
) -> str:
    """Return the text of the bootstrap file for an administrator, a token and the schedulers."""
    first_token = BootstrapToken(token.token_id, make_secret_verifier(token.secret), token_ttl_s)
    scheduler = (
        BootstrapScheduler(_scheduler_principal(admin), make_secret_verifier(scheduler_secret))
        if scheduler_secret
        else None
    )
    return format_bootstrap(Bootstrap(admin, make_secret_verifier(secret), first_token, scheduler))


def _scheduler_principal(admin: str) -> str:
    return f"quorate-{SCHEDULER}" if admin == SCHEDULER else SCHEDULER


def write_files(plan: Plan) -> None:
    """Generate the secrets and write all files, or none. Raises: CommandError, OSError."""
    files = _generate(plan)
    entries = [plan.out / name for name in dict.fromkeys(path.parts[0] for path in files)]
    for entry in entries:
        if os.path.lexists(entry):
            raise CommandError(
                f"{entry} exists and may hold a cluster's only secrets; choose another --out"
            )
    plan.out.mkdir(parents=True, exist_ok=True)
    try:
        for name, text in files.items():
            path = plan.out / name
            path.parent.mkdir(mode=0o700, exist_ok=True)
            with open(path, "x", encoding="utf-8", opener=open_private) as file:
                file.write(text)
            if path.suffix == ".service":
                path.chmod(0o644)  # systemd warns about a unit that others cannot read.
            elif path.name == INSTALLER:
                path.chmod(0o700)
        if plan.is_in_place:  # Tasks of other users must reach their sandboxes.
            plan.config_dir().chmod(0o711)
    except FileExistsError:
        raise  # Another process is writing these files.
    except BaseException:
        for entry in entries:
            shutil.rmtree(entry, ignore_errors=True)
            with suppress(OSError):
                entry.unlink()
        raise


def _generate(plan: Plan) -> dict[Path, str]:
    admin_secret, master_secret, token = new_secret(), new_secret(), new_token()
    scheduler_secret, secrets_key = new_secret(), new_key_file()
    bootstrap = make_bootstrap(plan.admin, admin_secret, token, plan.token_ttl_s, scheduler_secret)
    files = {Path(ADMIN_CREDENTIALS): f"{plan.admin} {admin_secret}\nrequire_tls = true\n"}
    for address in plan.masters:
        directory = Path(plan.directory_of(address))
        files |= {
            directory / templates.MASTER_CONFIG: templates.master_config(plan, address),
            directory / templates.MASTER_UNIT: templates.master_unit(plan, address),
            directory / templates.BOOTSTRAP: bootstrap,
            directory / templates.SECRETS_KEY: secrets_key,
            directory / templates.MASTER_CREDENTIALS: (
                f"{MASTER_PRINCIPAL} {master_secret} replica,operator\n"
            ),
        }
    for name, master in plan.scheduler_directories.items():
        files |= {
            Path(name, templates.SCHEDULER_CONFIG): templates.scheduler_config(plan, master),
            Path(name, templates.SCHEDULER_UNIT): templates.scheduler_unit(plan),
            Path(name, templates.SCHEDULER_CREDENTIALS): (
                f"{_scheduler_principal(plan.admin)} {scheduler_secret}\nrequire_tls = true\n"
            ),
        }
    if not plan.is_in_place:
        files[Path(INSTALLER)] = installer_script(plan)
    return files | {
        Path(AGENT, templates.AGENT_CONFIG): templates.agent_config(plan),
        Path(AGENT, templates.AGENT_UNIT): templates.agent_unit(plan),
        Path(AGENT, templates.JOIN_TOKEN): f"{token.text}\n",
    }


def _describe(plan: Plan) -> str:
    rows = {ADMIN_CREDENTIALS: f"the secret of {plan.admin}; keep it off the cluster's hosts"}
    for address in plan.masters:
        rows[f"{plan.directory_of(address)}/"] = f"the files of the master {address}"
    for name, master in plan.scheduler_directories.items():
        rows[f"{name}/"] = f"the files of the schedulers on {parse_address(master)[0]}"
    rows[f"{AGENT}/"] = "the files of every agent, with the join token"
    width = max(map(len, rows))
    lines = [
        f"Wrote the files for {count_of(len(plan.masters), 'master')} to {plan.out}:",
        *(f"  {name:{width}}  {text}" for name, text in rows.items()),
        "",
    ]
    if plan.is_in_place:
        daemons = [("master", plan.config_dir(address)) for address in plan.masters]
        daemons += [("agent", plan.config_dir()), (SCHEDULER, plan.scheduler_dir)]
        lines.append("Start the daemons on this host:")
        lines += [
            f"  quorate {daemon} --config {shlex.quote(f'{directory}/{daemon}.toml')} &"
            for daemon, directory in daemons
        ]
    else:
        hosts = [parse_address(address)[0] for address in plan.masters]
        lines += [
            f"Install Quorate as {plan.program} on the hosts; see docs/operations/deploy.md.",
            "Copy the files and start the daemons, naming any further agents' hosts too:",
            f"  {shlex.join([str(plan.out / INSTALLER), *hosts])}",
        ]
    credentials = shlex.quote(str(plan.out / ADMIN_CREDENTIALS))
    masters = shlex.quote(",".join(plan.masters))
    lines += [
        "Then log in and check the cluster:",
        f"  quorate login --masters {masters} --credentials {credentials}",
        "  quorate doctor",
    ]
    if not plan.is_in_place:
        console = format_address(parse_address(plan.masters[0])[0], CONSOLE_PORT)
        lines.append(f"Every master serves the console, for example at https://{console}/")
    elif console := plan.console_of(plan.masters[0]):
        lines.append(f"The console is at http://{console}/")
    return "\n".join(lines) + "\n"
