"""Containers that runc and crun make keep what those promise that we make ourselves."""

import os
import signal
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from agent.containerizer.host_features import Runtime
from agent.containerizer.interface import LaunchFailed
from agent.containerizer.oci.containerizer import OciContainerizer, RuntimeUnusable
from tests.integration.containers import (
    test_container_recovery,
    test_containers,
    test_escapes,
    test_exec,
    test_limits,
    test_rootfs,
)
from tests.support.containers import (
    Containers,
    make_containerizer,
    needs_root,
    python,
    run_containers,
)
from tests.support.rootfs import make_root
from tests.support.runtimes import NAMES, find_runtime

pytestmark = needs_root
each_runtime = pytest.mark.parametrize("runtime", NAMES)
PROMISES = (
    test_containers.test_command_gets_a_clean_process,
    test_containers.test_user_is_switched_with_all_groups,
    test_containers.test_orphans_do_not_hold_up_the_end,
    test_container_recovery.test_launcher_of_another_version_steps_aside,
    test_escapes.test_device_is_used_by_who_is_nobody_outside,
    test_escapes.test_no_program_is_left_that_makes_root_of_others,
    test_escapes.test_walls_are_opened_as_asked,
    test_limits.test_what_the_kernel_counts_by_user_is_counted_by_container,
    test_rootfs.test_directories_that_layers_lack_belong_to_root_inside,
    test_exec.test_visitor_has_a_terminal,
    test_exec.test_visitor_hears_signals,
    test_exec.test_visitor_ends_with_its_task_and_with_its_onlooker,
)
UNUSABLE = {"/no/such": "lookup", "nowhere": "lookup", "/etc/passwd": "exec", "/etc": "exec"}
HOG = "x = []\nwhile True: x.append(bytearray(1 << 20))"


@each_runtime
@pytest.mark.parametrize("keeps", PROMISES, ids=lambda test: test.__name__.removeprefix("test_"))
def test_promise_is_kept(tmp_path: Path, keeps: Callable[[Path, str], None], runtime: str) -> None:
    keeps(tmp_path, runtime)


@each_runtime
def test_root_inside_finds_no_way_out(tmp_path: Path, runtime: str) -> None:
    test_escapes.test_root_inside_finds_no_way_out(tmp_path, (), runtime)
    assert os.stat(os.devnull).st_uid == 0  # it is everybody's input


@each_runtime
def test_layers_are_a_root_with_limits_of_its_own(tmp_path: Path, runtime: str) -> None:
    root, changes = make_root(tmp_path / "root"), tmp_path / "changes"
    changes.mkdir()
    groups = "cd /sys/fs/cgroup; cat memory/memory.limit_in_bytes memory.max 2>/dev/null"
    script = f"touch /etc/mine && stat -c %u /etc/mine; {groups} || true"
    fields = {"layers": (str(root),), "changes": str(changes)}
    assert test_rootfs.run_script_by(runtime, tmp_path, script, **fields) == f"0\n{128 << 20}\n"
    assert (changes / "upper/etc/mine").exists()


@each_runtime
def test_ends_and_failures_are_told_as_they_were(tmp_path: Path, runtime: str) -> None:
    async def body(containers: Containers) -> None:
        await containers.launch_spec(replace(containers.spec("hog", *python(HOG))))
        assert (await containers.end_of("hog")).is_out_of_memory
        await containers.launch("killed", "/bin/sh", "-c", "kill -9 $$")
        assert (await containers.end_of("killed")).signal == signal.SIGKILL
        for number, (command, step) in enumerate(UNUSABLE.items()):
            failed = await containers.containerizer.launch(containers.spec(f"f{number}", command))
            assert isinstance(failed, LaunchFailed)
            assert (failed.step, failed.text.partition(":")[0]) == (step, command)

    run_containers(tmp_path, runtime, body)


@each_runtime
def test_tasks_stay_when_the_agent_makes_containers_itself_again(
    tmp_path: Path, runtime: str
) -> None:
    async def body(containers: Containers) -> None:
        started = await containers.launch("c", "sleep", "3600")
        await containers.replace(make_containerizer(str(tmp_path), "native"))
        assert await containers.containerizer.adopt("c") == started
        await containers.launch("other", "/bin/true")
        assert (await containers.end_of("other")).exit_code == 0
        await containers.containerizer.kill("c", grace_s=15)
        assert (await containers.end_of("c")).signal == signal.SIGTERM

    run_containers(tmp_path, runtime, body)


@each_runtime
def test_operator_changes_what_the_runtime_is_told(tmp_path: Path, runtime: str) -> None:
    """Such as hooks, which need that a container is deleted by the runtime too."""
    deleted = tmp_path / "deleted"
    hook = {"path": "/usr/bin/touch", "args": ["touch", str(deleted)]}
    changes: dict[str, object] = {"hostname": "changed", "hooks": {"poststop": [hook]}}
    changed = replace(find_runtime(runtime), changes=changes)

    async def body(containers: Containers) -> None:
        await containers.replace(OciContainerizer(str(tmp_path), time.time_ns, changed))
        deleted.unlink()  # of the trial at the start
        await containers.launch("c", "hostname")
        await containers.end_of("c")
        assert containers.output("c") == "changed\n"
        assert deleted.exists()

    run_containers(tmp_path, runtime, body)


def test_program_that_is_no_runtime_is_refused_at_the_start(tmp_path: Path) -> None:
    async def body(containers: Containers) -> None:
        other = OciContainerizer(str(tmp_path), time.time_ns, Runtime("/bin/false"))
        expected = r"false cannot create containers on this host: .*create"
        with pytest.raises(RuntimeUnusable, match=expected):
            await containers.replace(other)
        await containers.replace()

    run_containers(tmp_path, "native", body)
