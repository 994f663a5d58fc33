"""`quorate token`: manage the tokens with which agents join the cluster."""

from typing import Annotated

import typer

from protocol.support.flag_values import duration_flag
from quorate.cli.options import Output, on_cluster
from quorate.cli.target import Target

app = typer.Typer(help="Create, list and remove the join tokens of agents.", no_args_is_help=True)


@app.command("list")
@on_cluster
def list_tokens(target: Target, output: Output = "table") -> None:
    """List join tokens, without their secrets."""
    from quorate.cli.commands.access import token_ops

    token_ops.list_tokens(target, output)


@app.command("create")
@on_cluster
def create_token(
    target: Target,
    *,
    ttl: Annotated[
        float,
        typer.Option(
            metavar="DURATION",
            parser=duration_flag(1, 365 * 86_400),
            help="Time until the token expires.",
            show_default="1h",
        ),
    ] = 3600,
    uses: Annotated[
        int | None,
        typer.Option(
            metavar="N",
            min=1,
            max=1_000_000,
            help="Number of agents that can join with the token.",
            show_default="unlimited",
        ),
    ] = None,
    out: Annotated[
        str,
        typer.Option(
            metavar="FILE",
            help="Write the token to this file, with mode 600.",
            show_default="stdout",
        ),
    ] = "",
    output: Output = "table",
) -> None:
    """Create a token for `quorate agent --join-token-file`."""
    from quorate.cli.commands.access import token_ops

    token_ops.create_token(target, ttl, uses or 0, out, output)


@app.command("remove")
@on_cluster
def remove_token(
    target: Target,
    token: Annotated[str, typer.Argument(metavar="ID", help="ID of the token, or the token.")],
    output: Output = "table",
) -> None:
    """Invalidate a token. Agents that have joined with it are not affected."""
    from quorate.cli.commands.access import token_ops

    token_ops.remove_token(target, token, output)
