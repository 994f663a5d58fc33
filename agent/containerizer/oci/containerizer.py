"""A containerizer that delegates container creation to an OCI runtime. The rest is native."""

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
from protocol.parsing.text_files import FileError, read_json

TRIAL = "trial"
TRIAL_BYTES = 64 << 20


class RuntimeUnusable(Broken):
    """The configured OCI runtime cannot create containers on this host."""


def find_runtime(name: str, changes: str = "") -> Runtime:
    """Find a runtime by name or path. `changes` is the path of a merge patch for config.json.

    Raises: RuntimeUnusable, OSError.
    """
    program = shutil.which(name)
    if program is None:
        text = f"oci_runtime: {name} was not found; install it or choose another runtime"
        raise RuntimeUnusable(text)
    if not changes:
        return Runtime(os.path.abspath(program))
    try:
        patch = read_json(changes)
    except FileError as error:
        raise RuntimeUnusable(f"oci_changes: {error}") from None
    if not isinstance(patch, dict):
        raise RuntimeUnusable(f"oci_changes: {changes} does not contain a JSON object")
    return Runtime(os.path.abspath(program), patch)


class OciContainerizer(NativeContainerizer):
    """Implements `interface.Containerizer`. It never falls back to native isolation."""

    def __init__(self, work_dir: str, clock_ns: Callable[[], int], runtime: Runtime) -> None:
        """Take an existing work directory and a runtime with an absolute path."""
        super().__init__(work_dir, clock_ns)
        self._runtime = runtime
        self._is_tried = False

    async def start(self) -> None:
        """Start the launcher, and test the runtime on the first call.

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
        """Launch and destroy a test container. Raises: RuntimeUnusable with the runtime's error."""
        await self.destroy(TRIAL)  # An earlier agent may have been killed during its test.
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
                agent_host=TRIAL,  # This keeps the name out of /etc/hosts.
            )
            try:
                outcome = await self.launch(spec)
            finally:
                await self.destroy(TRIAL)
                self.on_exit = on_exit
        if isinstance(outcome, LaunchFailed):
            raise self._refuse(f"{outcome.step}: {outcome.text}")

    def _refuse(self, reason: str) -> RuntimeUnusable:
        return RuntimeUnusable(
            f"{self._runtime.program} cannot create containers on this host: {reason}"
        )


def _ignore(container: str, exited: Exited) -> None:
    """Ignore the exit of the test container."""
