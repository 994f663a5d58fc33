"""A task with a network of its own, from the command line to another host."""

from pathlib import Path

from tests.integration.network.test_container_networks import SERVER
from tests.support.clusters import running_cluster, wait_for
from tests.support.containers import needs_root, python
from tests.support.netns import HERE, OUTSIDE, Outside, fetch, run_apart


@needs_root
def test_task_is_reached_where_operators_are_told_and_while_its_agent_is_dead(
    tmp_path: Path,
) -> None:
    def body(outside: Outside) -> None:
        with running_cluster(1, 1, tmp_path) as cluster:
            command = (*python(SERVER), "80")
            options = ("--publish", "80", "--ready", "tcp", "--name", "web")
            ran = cluster.quorate("run", "--detach", *options, *command)
            assert ran.returncode == 0, ran.stderr
            (place,) = cluster.running("web-0")["reached_at"]
            assert (place["port"], place["protocol"]) == (80, "tcp")
            port = int(place["address"].rpartition(":")[2])
            assert f"port {port} (80/tcp)" in cluster.quorate("explain", "web-0").stdout

            def is_reached() -> bool:
                return outside.call(lambda: fetch(HERE, port)).startswith(OUTSIDE)

            wait_for(is_reached, "the server to listen")
            (agent,) = cluster.embedded.agents
            agent.kill()
            assert is_reached()
            cluster.settle()
            assert is_reached()
            assert cluster.quorate("kill", "web-0").returncode == 0
            wait_for(lambda: not is_reached(), "its port to be free")

    run_apart(body)
