"""Implementation of `quorate login` and `quorate context`."""

import getpass
import os
import re
import socket
import sys
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace

import typer

from protocol import contexts
from protocol.contexts import Context, ContextError
from protocol.credentials import Credentials, load_credentials, parse_credentials
from protocol.errors import Denied
from protocol.messages.link import LinkRole
from protocol.parsing.addresses import parse_address
from protocol.security.handshake import LinkIdentity
from protocol.support.tables import Column, print_table
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import RESPONSE_TIMEOUT_S, run
from quorate.cli.commands.access.requests import print_json, print_note
from quorate.cli.commands.access.secret_files import format_credentials, read_secret
from quorate.cli.target import CommandError, MisuseError, parse_masters, read_dev_file
from schedulers.run.permissions import RunRights, fetch_run_rights

DEFAULT_ROLE = "default"


@dataclass(frozen=True, slots=True)
class LoginOptions:
    """The flags of `quorate login`. `tls_files` maps a TLS setting to its path, or to ""."""

    masters: str
    credentials: str
    principal: str
    is_from_stdin: bool
    is_kerberos: bool
    role: str
    context: str
    tls_files: Mapping[str, str]


def log_in(options: LoginOptions, form: str) -> None:
    """Authenticate, and store the context only if that succeeds. Raises: CommandError, OSError."""
    previous = None if options.masters else _find_previous(options.context)
    masters = (
        previous.masters
        if previous
        else parse_masters(options.masters or _prompt("Masters (host:port,…)", "--masters LIST"))
    )
    try:
        credentials = _gather_credentials(options, previous)
        principal = options.principal or credentials.principal_for(LinkRole.OPERATOR)
        name = f"{getpass.getuser()}@{socket.gethostname()}"
        identity = LinkIdentity(LinkRole.OPERATOR, name, principal, credentials)
    except ValueError as error:
        raise MisuseError(str(error)) from None
    rights = run(_verify(masters, identity, options.role or DEFAULT_ROLE))
    if rights and rights.is_enforced:  # Until then, some agents may still lack TLS.
        credentials = credentials.with_tls(replace(credentials.tls, require_tls=True))
    shown = rights.principal if rights else principal
    role, advice = _choose_role(options.role, rights)
    context = Context(options.context or _choose_name(masters, shown), masters, shown, role)
    contexts.save_context(context, format_credentials(credentials, _needed(identity, options)))
    contexts.use_context(context.name)
    if form == "json":
        print_json(asdict(context))
    else:
        suffix = f"; jobs run in role {role}" if role else ""
        sys.stdout.write(f"{context.name}: logged in as {shown}{suffix}\n")
    print_note(advice)
    warn_of_overrides(context.name)


def list_contexts(form: str) -> None:
    """Print the stored contexts, and a warning for each damaged one."""
    current, found = contexts.current_name(), []
    for name in contexts.list_names():
        try:
            found.append(contexts.read_context(name))
        except ContextError as error:
            print_note(str(error))
    if form == "json":
        print_json([asdict(each) | {"is_current": each.name == current} for each in found])
        return
    columns = (
        Column("NAME", lambda each, _: f"{each.name}{' *' if each.name == current else ''}"),
        Column("PRINCIPAL", lambda each, _: each.principal),
        Column("ROLE", lambda each, _: each.role or "-"),
        Column("MASTERS", lambda each, _: ",".join(each.masters), shrinks=True),
    )
    print_table(columns, found)


def warn_of_overrides(name: str) -> None:
    """Warn about each setting that keeps later commands from using this context."""
    variables = ("QUORATE_MASTERS", "QUORATE_CREDENTIALS", contexts.VARIABLE)
    for variable in variables:
        if os.environ.get(variable, "") not in ("", name):
            print_note(f"{variable} overrides the context; unset it")
    if not contexts.is_selected() and read_dev_file():
        print_note(
            f"the running dev cluster overrides the context; set {contexts.VARIABLE}={name} to "
            "use the context meanwhile"
        )


def _find_previous(name: str) -> Context | None:
    """Return the context that a login without --masters renews."""
    if not name:
        return contexts.find_context()
    contexts.check_name(name)
    return contexts.read_context(name) if name in contexts.list_names() else None


def _gather_credentials(options: LoginOptions, previous: Context | None) -> Credentials:
    """Return the credentials from the flags, the context or a prompt. Raises: ValueError."""
    stored = load_credentials(previous.credentials) if previous else None
    if options.is_kerberos:
        if options.principal or options.is_from_stdin:
            raise MisuseError(
                "--kerberos takes the principal from the ticket; omit the other flags"
            )
        found = parse_credentials("kerberos = true")
    elif options.credentials and not options.is_from_stdin:
        found = load_credentials(options.credentials)
    elif stored and not options.principal and not options.is_from_stdin:
        found = stored
    else:
        name = options.principal or _prompt("Principal", "--credentials FILE or --principal NAME")
        secret = read_secret(is_from_stdin=options.is_from_stdin)
        if len(name.split()) != 1:
            raise MisuseError(f"--principal: {name[:40]!r} is not one word")
        found = parse_credentials(f"{name} {secret}", "--principal")
    tls = found.tls
    for key, path in options.tls_files.items():
        kept = getattr(tls, key) or (getattr(stored.tls, key) if stored else "")
        if path or kept:
            tls = tls.with_text(key, path or kept)
    for problem in tls.problems():
        raise MisuseError(problem)
    return found.with_tls(tls)


def _needed(identity: LinkIdentity, options: LoginOptions) -> list[str]:
    """Return the principals that commands would use, so that no other secret is copied."""
    credentials = identity.credentials
    if not identity.principal:
        return []
    if options.principal:
        return [identity.principal]
    frameworks = [
        each for each in credentials.principals if credentials.may(each, LinkRole.FRAMEWORK)
    ]
    needed = {identity.principal, *frameworks[:1]}
    return [each for each in credentials.principals if each in needed]


async def _verify(masters: tuple[str, ...], identity: LinkIdentity, role: str) -> RunRights | None:
    """Authenticate, and return the principal's rights if the masters report them."""
    try:
        client = await OperatorClient.connect(masters, identity, RESPONSE_TIMEOUT_S)
    except Denied as error:
        if error.code != "WRONG_SECRET":
            raise
        raise CommandError(
            f"refused: the principal {identity.principal} is unknown or its secret is wrong; pass "
            "the current secret with --credentials FILE or --principal NAME"
        ) from None
    try:
        return await fetch_run_rights(client, role)
    finally:
        await client.close()


def _choose_role(wanted: str, rights: RunRights | None) -> tuple[str, str]:
    """Return the context's role, and advice if `quorate run` would still be refused."""
    if rights is None or rights.is_allowed:
        return wanted, ""
    if wanted:
        raise CommandError(f"--role: {rights.text}; {rights.advise('--role')}")
    if len(rights.roles) == 1:
        return rights.roles[0], ""
    return "", rights.advise("--role") if rights.roles else ""


def _choose_name(masters: tuple[str, ...], principal: str) -> str:
    """Return the name of this principal's context for the cluster, or else an unused one."""
    names = contexts.list_names()
    for name in names:
        try:
            known = contexts.read_context(name)
        except ContextError:
            continue
        if known.principal == principal and not set(known.masters).isdisjoint(masters):
            return name
    words = f"{principal}@{parse_address(masters[0])[0]}"
    base = re.sub(r"[^\w.@-]|^\W", "_", words, flags=re.ASCII)[:56]
    candidates = (base, *(f"{base}-{number}" for number in range(2, len(names) + 2)))
    return next(each for each in candidates if each not in names)


def _prompt(question: str, flags: str) -> str:
    if not sys.stdin.isatty():
        raise MisuseError(f"pass {flags}; stdin is not a terminal, so there is no prompt")
    return str(typer.prompt(question, err=True)).strip()
