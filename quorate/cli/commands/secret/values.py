"""Implementation of `quorate secret set`, `list` and `remove`."""

import getpass
import sys
from dataclasses import asdict

from protocol.messages.operator import ListSecrets, RemoveSecret, Secrets, SetSecret
from protocol.model.task_files import SECRET_BYTES_MAX, check_secret_name
from protocol.parsing.text_files import expand_home
from protocol.support.tables import Column, print_table
from quorate.cli.client import now_ns
from quorate.cli.commands.access.requests import change, fetch_pages, print_json, report
from quorate.cli.output.tables import format_when
from quorate.cli.target import MisuseError, Target

COLUMNS = (
    Column("NAME", lambda view, _: view.name),
    Column("ROLE", lambda view, _: view.role or "(all)"),
    Column("VERSION", lambda view, _: str(view.version), is_number=True),
    Column("CHANGED", lambda view, now: format_when(min(0, view.changed_ns - now))),
    Column("BY", lambda view, _: view.by or "-", shrinks=True),
)


def choose_role(target: Target, role: str, *, is_for_all: bool) -> str:
    """Return the role of a change, which is empty for all roles. Raises: MisuseError."""
    if is_for_all and role:
        raise MisuseError("give either --role or --all-roles")
    return "" if is_for_all else role or target.role or "default"


def set_secret(target: Target, role: str, name: str, file: str, form: str) -> None:
    """Read a value and store it. Raises: CommandError."""
    _check_name(name)
    value = _read_value(name, file)
    if not value:  # This usually means that the command before the pipe has failed.
        raise MisuseError("the value is empty; pass it on stdin or with --file")
    if len(value) > SECRET_BYTES_MAX:
        raise MisuseError(
            f"the value has more than {SECRET_BYTES_MAX >> 10} KiB; put a larger secret into the "
            "agents' secrets_dir"
        )
    done = change(target, SetSecret(role=role, name=name, value=value))
    report(done, form, {"role": role, "name": name})


def remove_secret(target: Target, role: str, name: str, form: str) -> None:
    """Remove a secret. Raises: CommandError."""
    _check_name(name)
    report(change(target, RemoveSecret(role=role, name=name)), form, {"role": role, "name": name})


def list_secrets(target: Target, role: str, form: str) -> None:
    """Print the secrets, without their values. Raises: CommandError."""

    def last_key(page: Secrets) -> str:
        return f"{page.secrets[-1].role} {page.secrets[-1].name}"

    pages = fetch_pages(target, ListSecrets(role=role), Secrets, last_key)
    views = [view for page in pages for view in page.secrets]
    if form == "json":
        print_json([asdict(view) for view in views])
    else:
        print_table(COLUMNS, views, now_ns())


def _check_name(name: str) -> None:
    if "=" in name:  # The rest is probably the value, which the error must not repeat.
        raise MisuseError("NAME cannot contain =; pass the value on stdin or with --file")
    if error := check_secret_name(name):
        raise MisuseError(f"secret {name[:80]!r}: {error}")


def _read_value(name: str, file: str) -> bytes:
    if file in ("", "-"):
        if not sys.stdin.isatty():
            return sys.stdin.buffer.read(SECRET_BYTES_MAX + 1)
        try:
            return getpass.getpass(f"Value of {name}: ").encode()
        except EOFError:
            return b""
    try:
        with open(expand_home(file), "rb") as opened:
            return opened.read(SECRET_BYTES_MAX + 1)
    except OSError as error:
        raise MisuseError(f"--file: {file}: {error.strerror}") from None
