"""Makes the agent's Python and Quorate available to the tasks that set `Container.has_runtime`.

The installation may lie in a directory that a task cannot enter, or be absent from its image. Its
parts are therefore mounted read-only below /run/quorate, and a small virtual environment in the
work directory combines them. The host's dynamic loader starts the interpreter, so that it does not
depend on an image's C library.
"""

import importlib.util
import os
import shlex
import site
import sys
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from agent.containerizer.interface import ContainerSpec
from protocol.messages.values import HostPath
from protocol.model.task import RUNTIME_PYTHON

TOP = "/run/quorate"
VARIABLE = "QUORATE_PYTHON"
PACKAGES = ("quorate", "protocol", "rlog", "master", "agent", "schedulers", "observability")
VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"


class PythonRuntime:
    """The mounts and the virtual environment of one agent. `directory` holds the latter."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._mounts: tuple[HostPath, ...] = ()

    def add_to(self, spec: ContainerSpec, *, has_mounts: bool) -> ContainerSpec:
        """Return the spec with the runtime. Without mounts, it names the agent's own interpreter.

        Raises: OSError.
        """
        python = sys.executable
        if has_mounts:
            self._mounts = self._mounts or self._build()
            python, spec = f"{TOP}/runtime/bin/python", with_host_paths(spec, self._mounts)
        argv = (python, *spec.argv[1:]) if spec.argv[:1] == (RUNTIME_PYTHON,) else spec.argv
        return replace(spec, argv=argv, environment=(*spec.environment, (VARIABLE, python)))

    def _build(self) -> tuple[HostPath, ...]:
        """Write the virtual environment, and return all mounts."""
        prefix, executable = os.path.realpath(sys.base_prefix), os.path.realpath(sys.executable)
        if not _is_below(executable, [prefix]):  # A virtual environment with a copied interpreter.
            executable = os.path.realpath(f"{prefix}/bin/python{VERSION}")
        python = f"{TOP}/python/{os.path.relpath(executable, prefix)}"
        sites = _list_site_directories()
        libraries = [each for each in _list_loaded_libraries() if not _is_below(each, sites)]
        loader = next((each for each in libraries if _is_loader(each)), "")
        system = {os.path.dirname(each) for each in libraries if "lib-dynload" not in each}
        site_mounts = {f"{TOP}/site/{n}": each for n, each in enumerate(sites)}
        system_mounts = {each: f"{TOP}/lib/{n}" for n, each in enumerate(sorted(system))}
        command = [python]
        if loader:
            inside = f"{system_mounts[os.path.dirname(loader)]}/{os.path.basename(loader)}"
            command = [inside, "--library-path", ":".join(system_mounts.values()), python]
        # The variable makes Python take the script for its executable, and so find pyvenv.cfg.
        script = f"export __PYVENV_LAUNCHER__={TOP}/runtime/bin/python\n"
        self._write("bin/python", f'#!/bin/sh\n{script}exec {shlex.join(command)} "$@"\n', 0o755)
        settings = f"home = {os.path.dirname(python)}\ninclude-system-site-packages = false\n"
        self._write("pyvenv.cfg", settings, 0o644)
        search_path = "".join(f"{each}\n" for each in (f"{TOP}/packages", *site_mounts))
        for lib in ("lib", sys.platlibdir):
            self._write(f"{lib}/python{VERSION}/site-packages/quorate.pth", search_path, 0o644)
        mounts = {
            f"{TOP}/runtime": str(self._directory),
            f"{TOP}/python": prefix,
            **site_mounts,
            **{path: source for source, path in system_mounts.items()},
            **{f"{TOP}/packages/{name}": path for name, path in _find_packages(sites).items()},
        }
        return tuple(HostPath(source, path, is_read_only=True) for path, source in mounts.items())

    def _write(self, name: str, text: str, mode: int) -> None:
        """Replace a file atomically, because the tasks of an earlier agent may be using it."""
        path = self._directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        for directory in Path(name).parents:
            (self._directory / directory).chmod(0o755)
        temporary = path.with_suffix(".tmp")
        temporary.write_text(text)
        temporary.chmod(mode)
        temporary.rename(path)


def with_host_paths(spec: ContainerSpec, paths: Iterable[HostPath]) -> ContainerSpec:
    """Return the spec with further mounts, which the agent grants without a permission."""
    isolation = replace(spec.isolation, host_paths=(*spec.isolation.host_paths, *paths))
    return replace(spec, isolation=isolation)


def _list_site_directories() -> list[str]:
    """Return the directories of installed packages, in the order of the agent's search path."""
    known = {*site.getsitepackages(), site.getusersitepackages()}
    return [os.path.realpath(each) for each in sys.path if each in known and os.path.isdir(each)]


def _find_packages(sites: list[str]) -> dict[str, str]:
    """Return the directories of Quorate's packages that are installed in editable mode."""
    found = {}
    for name in PACKAGES:
        spec = importlib.util.find_spec(name)
        if spec is not None and spec.origin:
            found[name] = os.path.realpath(os.path.dirname(spec.origin))
    return {name: path for name, path in found.items() if not _is_below(path, sites)}


def _list_loaded_libraries() -> list[str]:
    with open("/proc/self/maps", encoding="utf-8", errors="surrogateescape") as file:
        fields = (line.rstrip("\n").split(maxsplit=5) for line in file)
        paths = {each[5].removesuffix(" (deleted)") for each in fields if len(each) == 6}
    return sorted(each for each in paths if ".so" in os.path.basename(each))


def _is_loader(path: str) -> bool:
    return os.path.basename(path).startswith(("ld-", "ld64.")) and os.path.exists(path)


def _is_below(path: str, directories: Iterable[str]) -> bool:
    return any(Path(path).is_relative_to(each) for each in directories)
