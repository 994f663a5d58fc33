"""The shim's process. Its arguments are the executor's command, with whose status it exits."""

import asyncio
import contextlib
import os
import signal
import sys
from collections.abc import Sequence

from quorate.gateway.mesos.executor.api import ExecutorApi
from quorate.gateway.mesos.executor.callers import adopt_orphans
from quorate.gateway.mesos.executor.environment import environment_of
from quorate.gateway.mesos.executor.relay import Relay

SUBSCRIBE_TIMEOUT_S = 60.0  # The default of Mesos.
LAST_CALLS_S = 0.05  # The time to read the calls that the executor sent just before it exited.
NOT_STARTED = 127


async def supervise(relay: Relay, command: Sequence[str]) -> int:
    """Run the executor. Return its exit status, or the negated number of the fatal signal."""
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, relay.shut_down)
    api = ExecutorApi(relay)
    setup = await relay.setup
    environment = environment_of(os.environ, setup, await api.listen(), api.token)
    adopt_orphans()
    try:
        pid = _spawn(command, environment)
    except (OSError, ValueError) as error:
        sys.stderr.write(f"cannot start the executor {command[0]}: {error}\n")
        return NOT_STARTED
    exited: asyncio.Future[int] = loop.create_future()
    loop.add_signal_handler(signal.SIGCHLD, _reap, pid, exited)
    _reap(pid, exited)
    stopping = loop.create_task(_stop_if_unsubscribed(relay, pid))
    status = await exited
    stopping.cancel()
    await asyncio.sleep(LAST_CALLS_S)
    await relay.session.flush()
    return status


def _spawn(command: Sequence[str], environment: dict[str, str]) -> int:
    ignored = (signal.SIGPIPE, signal.SIGXFSZ)  # Python ignores these.
    return os.posix_spawnp(command[0], list(command), environment, setsigdef=ignored)


def _reap(executor: int, exited: asyncio.Future[int]) -> None:
    """Collect the executor and the orphans that the shim has adopted."""
    with contextlib.suppress(ChildProcessError):
        while (found := os.waitpid(-1, os.WNOHANG))[0]:
            if found[0] == executor:
                exited.set_result(os.waitstatus_to_exitcode(found[1]))


async def _stop_if_unsubscribed(relay: Relay, pid: int) -> None:
    """Kill an executor that subscribes too late, or that cannot receive its SHUTDOWN event."""
    try:
        await asyncio.wait_for(relay.is_shutting_down.wait(), SUBSCRIBE_TIMEOUT_S)
    except TimeoutError:
        if not relay.has_subscribed:
            sys.stderr.write(f"the executor did not subscribe within {SUBSCRIBE_TIMEOUT_S:g} s\n")
            os.kill(pid, signal.SIGKILL)
            return
        await relay.is_shutting_down.wait()
    if relay.subscriber is None:
        os.kill(pid, signal.SIGTERM)


async def run(command: Sequence[str]) -> int:
    relay = Relay(os.environ)
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(relay.session.serve())
        status = await supervise(relay, command)
        relay.session.stop()
    return status


def main() -> None:
    status = asyncio.run(run(sys.argv[1:]))
    if status < 0:  # Die of the same signal, which the agent then reports.
        with contextlib.suppress(OSError):  # SIGKILL has no handler to reset.
            signal.signal(-status, signal.SIG_DFL)
        os.kill(os.getpid(), -status)
    sys.exit(status if status >= 0 else 128 - status)


if __name__ == "__main__":
    main()
