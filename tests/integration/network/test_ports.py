"""Ports of the machine: a task listens on those that it was given, and on no other."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from agent.cgroups.attach import join_group, leave_group
from agent.containerizer.host_features import find_port_groups
from tests.support.containers import TRY_PORTS, Containers, needs_root, python, run_containers
from tests.support.netns import run_apart


@needs_root
@pytest.mark.parametrize(
    ("ports", "bound"),
    [
        ((), (0,)),
        (((31000, 31001), (31005, 31005)), (0, 31000, 31001, 31005)),
    ],
)
def test_task_binds_only_ports_that_it_was_given(
    tmp_path: Path, ports: tuple[tuple[int, int], ...], bound: tuple[int, ...]
) -> None:
    async def body(containers: Containers) -> None:
        if "ports" not in containers.containerizer.isolation:
            pytest.skip(f"nobody guards ports here: {containers.containerizer.reductions}")
        await containers.launch_spec(replace(containers.spec("c", *python(TRY_PORTS)), ports=ports))
        await containers.end_of("c")
        assert containers.output("c", "stderr") == ""
        assert containers.output("c").split() == [str(port) for port in bound for _ in range(4)]

    run_apart(lambda outside: run_containers(tmp_path, "native", body))


@needs_root
def test_running_container_may_be_given_other_ports(tmp_path: Path) -> None:
    """As executors are, whose tasks come later."""

    async def body(containers: Containers) -> None:
        if "ports" not in containers.containerizer.isolation:
            pytest.skip(f"nobody guards ports here: {containers.containerizer.reductions}")
        waiting = ("/bin/sh", "-c", 'while [ ! -e go ]; do sleep 0.01; done; "$@"', "sh")
        spec = containers.spec("c", *waiting, *python(TRY_PORTS))
        await containers.launch_spec(replace(spec, ports=((0, 0),)))
        containers.containerizer.allow_ports("c", ((0, 0), (31000, 31000)))
        Path(tmp_path, "sandboxes", "c", "go").touch()
        await containers.end_of("c")
        assert sorted(set(containers.output("c").split())) == ["0", "31000"]

    run_apart(lambda outside: run_containers(tmp_path, "native", body))


@needs_root
def test_group_goes_with_the_last_that_leaves_it(tmp_path: Path) -> None:
    group = find_port_groups(str(tmp_path))
    if not group:
        pytest.skip("launchers are in no group here, containers have groups of their own")
    pid = os.fork()
    if pid == 0:
        has_joined = join_group(group) == "" and os.path.exists(group)
        leave_group(group)
        os._exit(0 if has_joined else 1)
    assert os.waitpid(pid, 0)[1] == 0
    assert not os.path.exists(group)
