"""Install the public Mesos clients that tests run unmodified."""

from tests.support.third_party import cached, require_programs, run_installer

PYTHON = "python=3.8"  # pymesos needs http-parser, which does not compile for Python 3.11.
PYTHON_CLIENTS = ("pymesos==0.3.15", "mesoshttp==0.4.2")


def python_with_clients():
    """Return a Python interpreter that can import pymesos and mesoshttp."""
    require_programs("micromamba", "gcc")

    def install(directory):
        create = ("micromamba", "create", "-qy", "-p", directory, "-cconda-forge")
        run_installer(*create, PYTHON, "pip")
        run_installer(directory / "bin/python", "-m", "pip", "install", "-q", *PYTHON_CLIENTS)

    return cached("mesos-clients", (PYTHON, PYTHON_CLIENTS), install) / "bin/python"
