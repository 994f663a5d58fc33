"""The arguments and help of `quorate service`. Each command imports its implementation."""

import typer

from quorate.cli.commands.frameworks.options import ServeOptions, serve_options

app = typer.Typer(no_args_is_help=True)


@app.callback()
def describe() -> None:
    """Run and update long-running services."""


@app.command("serve")
@serve_options("services", 8080)
def serve(options: ServeOptions) -> None:
    """Start a replica of the services scheduler, which serves Marathon's REST API."""
    from quorate.cli.commands.service.serve import serve

    serve(options)
