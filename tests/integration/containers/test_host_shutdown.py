"""Containers whose processes all get SIGTERM from the init system while no agent is running."""

import asyncio
import json
import signal
from dataclasses import replace

from agent.containerizer import runtime_dir
from agent.containerizer.linux.processes import find_descendants, kill_all
from tests.support.containers import each_backend, run_containers, wait_for_end

SCRIPTS = {
    "slow": "trap 'sleep 0.3; echo flushed; exit 0' TERM",
    "prompt": "trap 'exit 0' TERM",
    "stubborn": "trap '' TERM",
}


@each_backend
def test_tasks_get_their_grace_period_and_are_marked_as_interrupted(tmp_path, backend):
    async def body(containers):
        records = {}
        for name, trap in SCRIPTS.items():
            spec = containers.spec(name, "sh", "-c", f"{trap}; echo up; sleep 3600 & wait")
            await containers.launch_spec(replace(spec, grace_s=0.2 if name == "stubborn" else 60))
            await containers.wait_for_output(name, "up")
            records[name] = runtime_dir.read_pid(spec.directory)
        await containers.containerizer.stop()
        for name, record in records.items():
            # Init systems stop all processes while they signal them.
            pids = [record.supervisor, *find_descendants(record.supervisor)]
            kill_all([record.supervisor], signal.SIGSTOP)
            kill_all(pids, signal.SIGTERM)
            if name == "prompt":
                await wait_for_end(record.pid)
            kill_all([record.supervisor], signal.SIGCONT)
        await asyncio.gather(*(wait_for_end(record.supervisor) for record in records.values()))
        await containers.replace()
        exits = {name: await containers.containerizer.adopt(name) for name in SCRIPTS}
        assert {name: (each.exit_code, each.signal) for name, each in exits.items()} == {
            "slow": (0, 0),
            "prompt": (0, 0),
            "stubborn": (0, signal.SIGKILL),
        }
        assert all(each.was_interrupted for each in exits.values())
        assert containers.output("slow") == "up\nflushed\n"
        # After a rollback, the agent refuses a record with an unknown key.
        assert "is_interrupted" not in json.loads(
            (tmp_path / "containers/slow/exit.json").read_text()
        )

    run_containers(tmp_path, backend, body)


@each_backend
def test_kill_by_the_agent_is_no_interruption(tmp_path, backend):
    async def body(containers):
        await containers.launch("task", "sleep", "3600")
        await containers.containerizer.kill("task", 0)
        exited = await containers.end_of("task")
        assert (exited.signal, exited.was_interrupted) == (signal.SIGKILL, False)

    run_containers(tmp_path, backend, body)
