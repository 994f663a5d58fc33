"""Definitions of `quorate login`, `quorate logout` and `quorate context`."""

from typing import Annotated

import typer

from protocol import contexts
from quorate.cli.options import Output

login_app = typer.Typer()
logout_app = typer.Typer()
context_app = typer.Typer(
    help="List and select the contexts that `quorate login` has stored.", no_args_is_help=True
)

PANEL_TLS = "Certificates (only for a cluster with its own CA)"


def _file_option(text: str) -> object:
    return typer.Option(metavar="FILE", help=text, rich_help_panel=PANEL_TLS, show_default=False)


@login_app.command()
def login(
    *,
    masters: Annotated[
        str,
        typer.Option(
            envvar="QUORATE_MASTERS",
            metavar="LIST",
            help="Comma-separated host:port addresses of the masters.",
            show_default="the context's, or a prompt",
        ),
    ] = "",
    credentials: Annotated[
        str,
        typer.Option(
            envvar="QUORATE_CREDENTIALS",
            metavar="FILE",
            help="Copy the principal and its secret from this credentials file.",
            show_default="the context's, or a prompt",
        ),
    ] = "",
    principal: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="The principal to log in as.",
            show_default="from the credentials file",
        ),
    ] = "",
    secret_stdin: Annotated[
        bool, typer.Option("--secret-stdin", help="Read the principal's secret from stdin.")
    ] = False,
    kerberos: Annotated[
        bool, typer.Option("--kerberos", help="Authenticate with the ticket that `kinit` obtained.")
    ] = False,
    role: Annotated[
        str,
        typer.Option(
            "--role",
            metavar="ROLE",
            help="The role of the workloads and secrets that name none.",
            show_default="the only role in which the principal may run tasks",
        ),
    ] = "",
    context: Annotated[
        str,
        typer.Option(
            metavar="NAME", help="Name of the context to store.", show_default="PRINCIPAL@HOST"
        ),
    ] = "",
    tls_ca: Annotated[str, _file_option("Verify the masters and agents with this CA.")] = "",
    tls_cert: Annotated[str, _file_option("Present this client certificate.")] = "",
    tls_key: Annotated[str, _file_option("The private key of the client certificate.")] = "",
    output: Output = "table",
) -> None:
    """Check credentials and store them as a context, so that later commands need no flags."""
    from quorate.cli.commands.access import login_ops

    files = {"tls_ca": tls_ca, "tls_cert": tls_cert, "tls_key": tls_key}
    options = login_ops.LoginOptions(
        masters, credentials, principal, secret_stdin, kerberos, role, context, files
    )
    login_ops.log_in(options, output)


@logout_app.command()
def logout(
    name: Annotated[
        str,
        typer.Argument(
            metavar="[CONTEXT]", help="Name of the context.", show_default="the one in use"
        ),
    ] = "",
) -> None:
    """Delete a stored context with its secret. The secret stays valid in the cluster."""
    name = name or contexts.current_name()
    if not name:
        raise contexts.ContextError("no context is in use; see `quorate context list`")
    contexts.remove_context(name)
    typer.echo(f"{name}: removed")


@context_app.command("list")
def list_contexts(output: Output = "table") -> None:
    """List the stored contexts. An asterisk marks the one in use."""
    from quorate.cli.commands.access import login_ops

    login_ops.list_contexts(output)


@context_app.command("use")
def use_context(
    name: Annotated[str, typer.Argument(metavar="CONTEXT", help="Name of the context.")],
) -> None:
    """Select the context of later commands. QUORATE_CONTEXT selects one for a single shell."""
    from quorate.cli.commands.access import login_ops

    contexts.use_context(name)
    typer.echo(f"{name}: in use")
    login_ops.warn_of_overrides(name)
