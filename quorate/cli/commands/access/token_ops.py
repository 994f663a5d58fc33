"""Implementation of `quorate token`."""

import os
from dataclasses import asdict
from functools import partial

from protocol.messages.operator import CreateJoinToken, JoinTokens, ListJoinTokens, RemoveJoinToken
from protocol.parsing.text_files import FileError, expand_home, read_text
from protocol.security.directory import make_secret_verifier
from protocol.security.tokens import TokenError, is_token_id, new_token, parse_token
from protocol.support.tables import Column, print_table
from quorate.cli.client import now_ns
from quorate.cli.commands.access.requests import change, fetch_pages, print_json, report
from quorate.cli.commands.access.secret_files import NewSecret, issue_secret
from quorate.cli.output.tables import format_when
from quorate.cli.target import MisuseError, Target

COLUMNS = (
    Column("ID", lambda view, _: view.token_id),
    Column("CREATED BY", lambda view, _: view.by or "-", shrinks=True),
    Column("EXPIRES", lambda view, now: format_when(view.expires_ns - now)),
    Column("USES", lambda view, _: str(view.uses), is_number=True),
    Column("OF", lambda view, _: str(view.uses_max or "-"), is_number=True),
)


def list_tokens(target: Target, form: str) -> None:
    """Print the join tokens. Raises: CommandError."""
    pages = fetch_pages(target, ListJoinTokens(), JoinTokens, lambda page: page.tokens[-1].token_id)
    views = [view for page in pages for view in page.tokens]
    if form == "json":
        print_json([asdict(view) for view in views])
    else:
        print_table(COLUMNS, views, now_ns())


def create_token(target: Target, ttl_s: float, uses_max: int, out: str, form: str) -> None:
    """Create a token, and print it or write it to `out`. Raises: CommandError, OSError."""
    if out and os.path.lexists(expand_home(out)) and not _holds_token(out):
        raise MisuseError(f"--out: {out} exists and is not a token file; choose another path")
    token, ttl_ns = new_token(), int(ttl_s * 1e9)
    verifier = make_secret_verifier(token.secret)
    request = CreateJoinToken(
        token_id=token.token_id, verifier=verifier, ttl_ns=ttl_ns, uses_max=uses_max
    )
    record: dict[str, object] = {"token_id": token.token_id, "ttl_ns": ttl_ns, "uses_max": uses_max}
    secret = NewSecret(f"{token.text}\n", "token", token.text)
    issue_secret(partial(change, target, request), secret, out, form, record)


def remove_token(target: Target, name: str, form: str) -> None:
    """Remove the token with this id or text. Raises: CommandError."""
    try:
        token_id = name if is_token_id(name) else parse_token(name).token_id
    except TokenError:
        raise MisuseError("expected the ID of a token; see `quorate token list`") from None
    done = change(target, RemoveJoinToken(token_id=token_id))
    report(done, form, {"token_id": token_id})


def _holds_token(path: str) -> bool:
    try:
        return os.path.isfile(expand_home(path)) and bool(parse_token(read_text(path)))
    except (FileError, TokenError):
        return False
