"""Install the public Mesos clients that tests run unmodified."""

import os

from tests.support.third_party import cached, require_programs, run_installer

PYTHON = "python=3.8"  # pymesos needs http-parser, which does not compile for Python 3.11.
PYTHON_CLIENTS = ("pymesos==0.3.15", "mesoshttp==0.4.2")
MESOS_GO = "github.com/mesos/mesos-go"
GO_MODULES = (  # mesos-go has no go.mod, so its dependencies are pinned here.
    f"{MESOS_GO} v0.0.11",
    "github.com/gogo/protobuf v1.3.2",
    "github.com/pborman/uuid v1.2.1",
    "github.com/pquerna/ffjson v0.0.0-20190930134022-aa0246cd15f7",
)
NODE_CLIENT = "mesos-framework@0.5.3"


def python_with_clients():
    """Return a Python interpreter that can import pymesos and mesoshttp."""
    require_programs("micromamba", "gcc")

    def install(directory):
        create = ("micromamba", "create", "-qy", "-p", directory, "-cconda-forge")
        run_installer(*create, PYTHON, "pip")
        run_installer(directory / "bin/python", "-m", "pip", "install", "-q", *PYTHON_CLIENTS)

    return cached("mesos-clients", (PYTHON, PYTHON_CLIENTS), install) / "bin/python"


def mesos_go_examples():
    """Return a directory with mesos-go's scheduler `msh` and its `example-executor`."""
    require_programs("go", "gcc")

    def install(directory):
        directory.mkdir()
        requirements = "".join(f"require {each}\n" for each in GO_MODULES)
        (directory / "go.mod").write_text(f"module examples\ngo 1.16\n{requirements}")
        programs = (f"{MESOS_GO}/api/v1/cmd/{name}" for name in ("msh", "example-executor"))
        environment = os.environ | {"CGO_ENABLED": "1", "GOTOOLCHAIN": "local"}
        build = ("go", "build", "-mod=mod", "-o", f"{directory}/", *programs)
        run_installer(*build, cwd=directory, env=environment)

    return cached("mesos-go", GO_MODULES, install)


def node_modules():
    """Return a directory for NODE_PATH that has the npm package `mesos-framework`."""
    require_programs("node", "npm")
    quiet = ("--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier")

    def install(directory):
        run_installer("npm", "install", "--prefix", directory, *quiet, NODE_CLIENT)

    return cached("mesos-framework", NODE_CLIENT, install) / "node_modules"
