"""Install DPark, which tests run unmodified."""

from tests.support.third_party import cached, require_programs, run_installer

# DPark's last release needs an older Python, Cython and setuptools.
CONDA_PACKAGES = ("python=3.7", "pip", "wheel", "cython<3", "setuptools<58")
# Later releases of pymesos call a heartbeat method with an argument that DPark does not accept.
REQUIREMENTS = (
    *("dpark==0.5.0", "pymesos==0.3.9", "addict==2.4.0", "http-parser==0.9.0", "kazoo==2.11.0"),
    *("msgpack-python==0.5.6", "psutil==7.2.2", "py-lz4framed==0.14.0", "pyquicklz==1.4.1"),
    *("pyzmq==26.2.1", "six==1.17.0"),
)


def python_with_dpark():
    """Return a Python interpreter that can import dpark."""
    require_programs("micromamba", "gcc")

    def install(directory):
        create = ("micromamba", "create", "-qy", "-p", directory, "-cconda-forge")
        run_installer(*create, *CONDA_PACKAGES)
        pip = (directory / "bin/python", "-m", "pip", "install", "-q", "--no-build-isolation")
        run_installer(*pip, *REQUIREMENTS)

    return cached("dpark", (CONDA_PACKAGES, REQUIREMENTS), install) / "bin/python"
