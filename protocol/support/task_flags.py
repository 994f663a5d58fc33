"""The flags that describe a task in `run`, `batch submit`, `mpirun` and `spark-submit`.

`schedulers.task_options` parses their values. The declarations are apart from it, because a
command's help must not import the SDK.
"""

from typing import Annotated, Any

import typer

RESOURCES = "Resources and placement"
SOFTWARE = "Software, files and secrets"
ISOLATION = "Isolation (the agent must allow these options)"


def _flag(panel: str, metavar: str, text: str, *names: str, default: str = "") -> Any:
    return typer.Option(
        *names, metavar=metavar, help=text, rich_help_panel=panel, show_default=default or True
    )


def cpus_flag(subject: str, default: str = "") -> Any:
    """Return `--cpus` for a subject such as `each rank`. The help shows `default`, if it is set."""
    return _flag(RESOURCES, "N", f"CPUs of {subject}.", "--cpus", default=default)


def mem_flag(subject: str, default: str = "", *short: str) -> Any:
    """Return `--mem`, as `cpus_flag` does. `short` has further spellings."""
    return _flag(RESOURCES, "SIZE", f"Memory of {subject}.", "--mem", *short, default=default)


def disk_flag(subject: str) -> Any:
    """Return `--disk` for a subject such as `each rank`."""
    return _flag(RESOURCES, "SIZE", f"Sandbox disk space of {subject}.", "--disk")


def gpus_flag(subject: str) -> Any:
    """Return `--gpus` for a subject such as `each rank`."""
    return _flag(RESOURCES, "N", f"GPUs of {subject}.", "--gpus")


def env_flag(*short: str, note: str = "") -> Any:
    """Return `--env`. `short` has further spellings, and `note` is added to the help."""
    text = f"Set an environment variable, or pass on your own. Repeatable. {note}"
    return _flag(SOFTWARE, "NAME[=VALUE]", text.strip(), *short, "--env")


CpusLimit = Annotated[
    str, _flag(RESOURCES, "N", "Allow bursts to this many CPUs while they are idle.")
]
MemLimit = Annotated[
    str, _flag(RESOURCES, "SIZE", "Allow the use of this much memory while the host has enough.")
]
Constraints = Annotated[
    list[str] | None,
    _flag(
        RESOURCES,
        "EXPR",
        "Run only on agents whose attributes match, such as rack=r1,r2, zone!=a, gen>=3 or "
        "hostname~db-.*. Repeatable.",
        "--constraint",
    ),
]
Image = Annotated[
    str,
    _flag(
        SOFTWARE,
        "IMAGE",
        "Run in this container image, such as debian:12, /srv/app.tar or oci:/srv/images/app:1.",
        "--image",
    ),
]
User = Annotated[
    str,
    _flag(
        SOFTWARE, "USER", "Run the tasks as this Unix user.", "--user", default="set by the agent"
    ),
]
Uploads = Annotated[
    list[str] | None,
    _flag(
        SOFTWARE,
        "PATH[:DESTINATION]",
        "Send a local file or folder. It keeps its name in the sandbox, unless DESTINATION gives "
        "another path in the sandbox or an absolute path. Repeatable.",
        "--upload",
    ),
]
Secrets = Annotated[
    list[str] | None,
    _flag(
        SOFTWARE,
        "NAME",
        "Provide one of the role's secrets as secrets/NAME in the sandbox. Repeatable.",
        "--secret",
    ),
]
SecretVariables = Annotated[
    list[str] | None,
    _flag(
        SOFTWARE,
        "VARIABLE=NAME",
        "Set an environment variable to one of the role's secrets. Repeatable.",
        "--secret-env",
    ),
]
SecretFiles = Annotated[
    list[str] | None,
    _flag(
        SOFTWARE,
        "PATH=NAME",
        "Provide one of the role's secrets as a file, in the sandbox or at an absolute path. "
        "Repeatable.",
        "--secret-file",
    ),
]
HostPaths = Annotated[
    list[str] | None,
    _flag(
        ISOLATION,
        "SOURCE[:PATH][:ro]",
        "Bind-mount the host path SOURCE at PATH, which defaults to SOURCE. Repeatable.",
        "--host-path",
    ),
]
Devices = Annotated[
    list[str] | None,
    _flag(
        ISOLATION,
        "PATH",
        "Allow access to a host device, such as /dev/fuse. Repeatable.",
        "--device",
    ),
]
