"""The ways to run a job: by this process alone, or by one of several."""

import getpass
import socket
from dataclasses import replace

from protocol.messages.link import LinkRole
from protocol.security.handshake import LinkIdentity
from schedulers.framework import Framework
from schedulers.run.job import Job
from schedulers.run.progress import Screen
from schedulers.run.runner import DETACHED_FAILOVER_S, Runner, RunOptions


async def run_job(job: Job, framework: Framework, screen: Screen, options: RunOptions) -> int:
    """Run the job and return the exit status. Raises: ValueError for a bad address or secret."""
    secrets = framework.credentials
    role = LinkRole.OPERATOR  # for which agents let their files be read
    principal = secrets.principal_for(role)
    name = f"{getpass.getuser()}@{socket.gethostname()}"
    reader = LinkIdentity(role, name, principal, secrets)

    def tell_detached(framework_id: str, tasks: list[str]) -> None:
        names = [f"{framework_id}/{task}" for task in tasks]
        screen.print_result(names, {"framework": framework_id, "tasks": names})
        screen.say(
            f"left running, for at most {DETACHED_FAILOVER_S / 86_400:.0f} days; "
            f"`quorate teardown {framework_id}` ends it"
        )

    runner = Runner(job, framework, reader, screen, options, on_detached=tell_detached)
    return await runner.run()


async def keep_job(
    name: str, job: Job | None, framework: Framework, screen: Screen, options: RunOptions
) -> int:
    """Run the job as one of its replicas, and return the exit status. Raises: as `run_job`."""
    from schedulers.run.replicated import Replica  # loads what only kept runs need
    from schedulers.run.run_journal import Logbook

    async def play(job: Job, framework: Framework, logbook: Logbook) -> int:
        return await run_job(job, framework, screen, replace(options, logbook=logbook))

    return await Replica(name, job, framework, screen).run(play, options.timeout_s)
