"""Implementation of `quorate user`."""

import os
import secrets
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from protocol import contexts
from protocol.credentials import Credential, Credentials, CredentialsError, load_credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    AddUser,
    Done,
    ListUsers,
    RemoveUser,
    RotateUser,
    SetGroups,
    Users,
    UserView,
)
from protocol.model.access import GROUP_PREFIX, validate_groups, validate_name
from protocol.parsing.text_files import expand_home
from protocol.security.directory import make_secret_verifier
from protocol.security.tls_settings import TlsSettings
from protocol.support.flags import confirm
from protocol.support.private_files import replace_private
from protocol.support.tables import Column, print_table
from quorate.cli.client import identify, now_ns, run, send_over
from quorate.cli.commands.access.requests import (
    change,
    fetch_pages,
    open_leader,
    print_json,
    print_note,
    report,
)
from quorate.cli.commands.access.secret_files import (
    NewSecret,
    format_credentials,
    issue_secret,
    read_secret,
)
from quorate.cli.output.tables import format_when
from quorate.cli.target import CommandError, MisuseError, Target

SECRET_BYTES = 24
SECRET_CHARS_MIN = 16  # A server that poses as a master can test guesses offline.
COLUMNS = (
    Column("NAME", lambda view, _: view.name, shrinks=True),
    Column("KIND", lambda view, _: view.kind),
    Column("GROUPS", lambda view, _: ",".join(view.groups) or "-", shrinks=True),
    Column("CREATED", lambda view, now: _when(view.created_ns, now)),
    Column("ROTATED", lambda view, now: _when(view.rotated_ns, now)),
    Column(
        "OVERLAP ENDS",
        lambda view, now: _when(view.overlap_until_ns, now) if view.overlap_until_ns > now else "-",
    ),
)


@dataclass(frozen=True, slots=True)
class SecretOptions:
    """The source of a new secret and the destination of its credentials file."""

    out: str
    is_from_stdin: bool
    form: str


def list_users(target: Target, form: str) -> None:
    """Print the principals. Raises: CommandError."""
    views = _fetch_users(target)
    if form == "json":
        print_json([_plain(view) for view in views])
    else:
        print_table(COLUMNS, views, now_ns())


def add_user(
    target: Target, name: str, groups: Sequence[str], options: SecretOptions, *, is_kerberos: bool
) -> None:
    """Add a principal. Raises: CommandError, OSError."""
    if error := validate_name(name):
        raise MisuseError(error)
    request = AddUser(name=name, groups=_parse_groups(groups))
    record: dict[str, object] = {"name": name, "groups": request.groups}
    if is_kerberos:
        if options.out or options.is_from_stdin:
            raise MisuseError("--kerberos creates no secret; omit --out and --secret-stdin")
        report(change(target, request), options.form, record)
        return
    if options.out and os.path.lexists(expand_home(options.out)):
        raise MisuseError(f"--out: {options.out} exists; choose another path")
    made = _make_credentials(name, options, _new_settings(target))
    request = replace(request, verifier=make_secret_verifier(made.secret_of(name) or ""))
    _issue(partial(change, target, request), made, options, record)


def rotate_user(target: Target, name: str, overlap_s: float, options: SecretOptions) -> None:
    """Replace a principal's secret. Raises: CommandError, OSError."""
    view = _find_user(target, name)
    made = _make_credentials(name, options, _kept_settings(target, name, options.out))
    secret = made.secret_of(name) or ""
    overlap_ns = int(overlap_s * 1e9) if view.salt else 0  # A Kerberos principal has no secret yet.
    if overlap_ns:  # One challenge must serve both secrets.
        verifier = make_secret_verifier(secret, view.salt, view.iterations)
    else:
        verifier = make_secret_verifier(secret)
    request = RotateUser(name=name, verifier=verifier, overlap_ns=overlap_ns)
    record: dict[str, object] = {"name": name, "overlap_ns": overlap_ns}
    _issue(partial(change, target, request), made, options, record)
    _update_context(target, name, secret)


def remove_user(target: Target, name: str, form: str, *, is_agreed: bool) -> None:
    """Remove a principal after confirmation. Raises: CommandError."""
    confirm(f"remove the principal {name} and its rules?", is_agreed=is_agreed)
    report(change(target, RemoveUser(name=name)), form, {"name": name})


def show_groups(target: Target, name: str, form: str) -> None:
    """Print a principal's groups. Raises: CommandError."""
    groups = _find_user(target, name).groups
    text = f"{name} is in {', '.join(groups) or 'no group'}"
    report(Done(text=text), form, {"name": name, "groups": groups})


def set_groups(target: Target, name: str, groups: Sequence[str], form: str) -> None:
    """Replace a principal's groups. Raises: CommandError."""
    request = SetGroups(name=name, groups=_parse_groups(groups))
    report(change(target, request), form, {"name": name, "groups": request.groups})


def import_users(target: Target, path: str, groups: Sequence[str], form: str) -> None:
    """Add the users of a credentials file. A repeated import continues where one has failed.

    Raises: CommandError.
    """
    try:
        found = load_credentials(path)
    except CredentialsError as error:
        raise MisuseError(str(error)) from None
    members = _parse_groups(groups)
    known = {view.name for view in _fetch_users(target) if view.kind != "file"}
    outcomes: list[dict[str, object]] = []

    async def add_all() -> None:
        async with open_leader(target) as client:
            for name in found.principals:
                skipped = "the log already has it" if name in known else _explain_skip(found, name)
                text = f"skipped {name}: {skipped}"
                if not skipped:
                    verifier = make_secret_verifier(found.secret_of(name) or "")
                    request = AddUser(name=name, verifier=verifier, groups=members)
                    text = (await send_over(client, request, Done)).text
                outcomes.append({"name": name, "is_added": not skipped, "text": text})
                if form != "json":
                    sys.stdout.write(f"{text}\n")

    run(add_all())
    if form == "json":
        print_json(outcomes)


def _explain_skip(found: Credentials, name: str) -> str:
    if found.may(name, LinkRole.REPLICA):
        return "it may act as a master; to import a user, list its roles without `replica`"
    if not found.may(name, LinkRole.OPERATOR) and not found.may(name, LinkRole.FRAMEWORK):
        return "it is neither an operator nor a framework; agents join with a token"
    return validate_name(name)


def _make_credentials(name: str, options: SecretOptions, tls: TlsSettings) -> Credentials:
    secret = secrets.token_hex(SECRET_BYTES)
    if options.is_from_stdin:
        secret = read_secret(is_from_stdin=True)
        if len(secret) < SECRET_CHARS_MIN:
            raise MisuseError(f"a secret must have at least {SECRET_CHARS_MIN} characters")
    return Credentials({name: Credential(secret)}, tls=tls)


def _new_settings(target: Target) -> TlsSettings:
    """Return the settings of a new credentials file. The caller's certificates are its own."""
    is_disabled = identify(target).credentials.tls.disable_tls
    return TlsSettings(require_tls=not is_disabled, disable_tls=is_disabled)


def _kept_settings(target: Target, name: str, out: str) -> TlsSettings:
    """Return the settings for `out`, which may be replaced only if it has just this principal."""
    if not out or not os.path.lexists(expand_home(out)):
        return _new_settings(target)
    try:
        previous = load_credentials(out)
    except CredentialsError:
        previous = Credentials.insecure()
    if previous.principals != (name,):
        raise MisuseError(
            f"--out: {out} exists and is not a credentials file of only {name}; choose another"
        )
    return previous.tls


def _issue(
    send: Callable[[], Done], made: Credentials, options: SecretOptions, record: dict[str, object]
) -> None:
    shown = "" if options.is_from_stdin else made.secret_of(made.principals[0]) or ""
    secret = NewSecret(format_credentials(made, made.principals), "secret", shown)
    issue_secret(send, secret, options.out, options.form, record)


def _update_context(target: Target, name: str, secret: str) -> None:
    context = contexts.context_of(target.credentials)
    if context is None or (stored := load_credentials(context.credentials)).principals != (name,):
        return
    renewed = Credentials({name: Credential(secret)}, tls=stored.tls)
    replace_private(context.credentials, format_credentials(renewed, (name,)))
    print_note(f"the context {context.name} now has the new secret")


def _parse_groups(listed: Sequence[str]) -> tuple[str, ...]:
    names = (name.strip().removeprefix(GROUP_PREFIX) for each in listed for name in each.split(","))
    groups = tuple(dict.fromkeys(names))
    if error := validate_groups(groups):
        raise MisuseError(error)
    return groups


def _fetch_users(target: Target, name: str = "") -> list[UserView]:
    pages = fetch_pages(target, ListUsers(name=name), Users, lambda page: page.users[-1].name)
    return [view for page in pages for view in page.users]


def _find_user(target: Target, name: str) -> UserView:
    for view in _fetch_users(target, name):
        if view.name == name:
            return view
    raise CommandError(
        f"no principal {name} in `quorate user list`, which needs the permission `users` to show "
        "other principals"
    )


def _plain(view: UserView) -> dict[str, object]:
    keys = ("name", "kind", "groups", "created_ns", "rotated_ns", "overlap_until_ns")
    return {key: getattr(view, key) for key in keys}


def _when(stamp_ns: int, now: int) -> str:
    return format_when(stamp_ns - now) if stamp_ns else "-"
