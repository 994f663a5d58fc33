"""A scheduler that stores notes, with the shared `serve` command. The HTTP tests run it."""

import asyncio

import msgspec
import typer

from quorate.cli.commands.frameworks.options import serve_options
from quorate.cli.commands.frameworks.serve import run_scheduler
from schedulers.sdk import DeclarativeScheduler
from schedulers.sdk.http import LocalRoute, Route, event_stream, read_json


class Note(msgspec.Struct, forbid_unknown_fields=True):
    lines: list[str]


def put(scheduler, request):
    scheduler.store.table("notes", Note)[request.path_params["name"]] = read_json(request, Note)


async def greet_and_wait():
    yield "hello", {"number": 1}
    await asyncio.Event().wait()


ROUTES = [
    Route("PUT", "/notes/{name}", put),
    Route("POST", "/notes/{name}", put),
    Route("GET", "/notes", lambda scheduler, _: dict(scheduler.store.table("notes", Note))),
    Route("GET", "/principal", lambda _, request: request.state.principal),
    Route("GET", "/events", lambda *_: event_stream(greet_and_wait())),
    Route("GET", "/broken", lambda *_: 1 / 0),
    LocalRoute("GET", "/leads", lambda replica, _: replica.scheduler is not None),
]


@serve_options("notes", 0)
def serve(options):
    run_scheduler(options, DeclarativeScheduler, ROUTES)


if __name__ == "__main__":
    typer.run(serve)
