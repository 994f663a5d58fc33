"""Run one replica of the services scheduler."""

from quorate.cli.commands.frameworks.options import ServeOptions
from quorate.cli.commands.frameworks.serve import run_scheduler
from schedulers.services.api.routes import ROUTES
from schedulers.services.scheduler import ServicesScheduler


def serve(options: ServeOptions) -> None:
    """Serve until SIGTERM or SIGINT. Raises: CommandError, OSError."""
    run_scheduler(options, ServicesScheduler, ROUTES)
