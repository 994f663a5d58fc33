"""The containerizer whose containers an OCI runtime makes; all else is as in the native one."""

import json
import os
import shutil
import tempfile
from collections.abc import Callable

from agent.containerizer.host_features import Runtime, choose_isolation
from agent.containerizer.interface import ContainerSpec, Exited, LaunchFailed
from agent.containerizer.launcher import CONTAINERS
from agent.containerizer.linux.template_namespaces import MissingFeatures
from agent.containerizer.native import NativeContainerizer
from protocol.errors import Broken

TRIAL = "trial"
TRIAL_BYTES = 64 << 20


class RuntimeUnusable(Broken):
    """The runtime that was chosen cannot make containers here."""


def find_runtime(name: str, changes: str = "") -> Runtime:
    """Return the runtime of a name or path, and what a file says that it is told otherwise.

    Raises: RuntimeUnusable, OSError.
    """
    program = shutil.which(name)
    if program is None:
        text = f"oci_runtime: there is no program {name} on this machine: install or name another"
        raise RuntimeUnusable(text)
    if not changes:
        return Runtime(os.path.abspath(program))
    with open(changes, "rb") as file:
        try:
            wanted = json.load(file)
        except ValueError as error:
            raise RuntimeUnusable(f"oci_changes: {changes}: {error}") from None
    if not isinstance(wanted, dict):
        raise RuntimeUnusable(f"oci_changes: {changes} holds no JSON object")
    return Runtime(os.path.abspath(program), wanted)


class OciContainerizer(NativeContainerizer):
    """Implements `containerizer.Containerizer`; nothing is run without the runtime."""

    def __init__(self, work_dir: str, clock_ns: Callable[[], int], runtime: Runtime) -> None:
        """Take an existing directory, and a runtime by its absolute path."""
        super().__init__(work_dir, clock_ns)
        self._runtime = runtime
        self._is_tried = False

    async def start(self) -> None:
        """As usual, and see once that the runtime makes containers here.

        Raises: RuntimeUnusable, WorkDirectoryInUse, LauncherUnavailable.
        """
        await super().start()
        if not self._is_tried:
            await self._try_runtime()
            self._is_tried = True

    def _isolate(self, missing_features: MissingFeatures) -> None:
        if missing_features.namespaces:
            raise self._refuse(missing_features.namespaces)
        chosen = choose_isolation(self._work_dir, missing_features, self._runtime)
        if chosen.hierarchy is None:
            raise self._refuse(chosen.reductions[0])
        self._chosen, self._hierarchy = chosen, chosen.hierarchy
        self.reductions = chosen.reductions
        self.isolation = (*chosen.enforced, f"runtime:{os.path.basename(self._runtime.program)}")

    async def _try_runtime(self) -> None:
        """Make one container. Raises: RuntimeUnusable with what the runtime says."""
        await self.destroy(TRIAL)  # of an agent that was killed meanwhile
        on_exit, self.on_exit = self.on_exit, _ignore
        with tempfile.TemporaryDirectory(prefix=f"{TRIAL}-", dir=self._work_dir) as sandbox:
            spec = ContainerSpec(
                container=TRIAL,
                argv=("/bin/sh", "-c", "sleep 60"),
                environment=(),
                sandbox=sandbox,
                directory=f"{self._work_dir}/{CONTAINERS}/{TRIAL}",
                cpus_milli=1000,
                memory_bytes=TRIAL_BYTES,
                pids_max=0,
                user="",
                hostname=TRIAL,
            )
            try:
                outcome = await self.launch(spec)
            finally:
                await self.destroy(TRIAL)
                self.on_exit = on_exit
        if isinstance(outcome, LaunchFailed):
            raise self._refuse(f"{outcome.step}: {outcome.text}")

    def _refuse(self, reason: str) -> RuntimeUnusable:
        return RuntimeUnusable(f"{self._runtime.program} cannot make containers here: {reason}")


def _ignore(container: str, exited: Exited) -> None:
    """Tell nobody of the trial."""
