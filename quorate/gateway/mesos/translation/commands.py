"""Translate the parts of a CommandInfo: the argument vector, the environment and the URIs."""

from urllib.parse import urlsplit

from protocol.messages.values import Uri, Variable
from protocol.model.uris import TAR_ENDINGS
from quorate.gateway.mesos.translation.values import Message, read_bytes

SHELL = ("/bin/sh", "-c")
ARCHIVE_ENDINGS = (*TAR_ENDINGS, ".zip", ".gz")


def read_arguments(command: Message, *, is_docker: bool = False) -> tuple[str, ...]:
    """Return the argument vector. Without a value, the arguments go to an image's entry point.

    `arguments` includes argv[0], except for the Docker containerizer. The program's path takes the
    place of argv[0].
    """
    value, arguments = command.get("value", ""), command.get("arguments", ())
    if not value:
        return tuple(arguments)
    if command.get("shell", True):
        return (*SHELL, value)
    return (value, *(arguments if is_docker else arguments[1:]))


def read_environment(command: Message) -> dict[str, str]:
    variables = command.get("environment", {}).get("variables", ())
    return {each.get("name", ""): _read_value(each) for each in variables}


def list_variables(environment: dict[str, str]) -> tuple[Variable, ...]:
    return tuple(Variable(name, value) for name, value in environment.items())


def read_uris(command: Message) -> tuple[Uri, ...]:
    return tuple(map(_read_uri, command.get("uris", ())))


def _read_value(variable: Message) -> str:
    if variable.get("type") != "SECRET":
        return str(variable.get("value", ""))
    secret = variable.get("secret", {})
    if "value" not in secret:
        name = variable.get("name", "")
        raise ValueError(f"variable {name[:80]!r} refers to a secret store, which is not supported")
    return read_bytes(secret["value"], "data").decode()


def _read_uri(uri: Message) -> Uri:
    value, filename = uri.get("value", "").strip(), uri.get("output_file", "")
    is_executable = uri.get("executable", False)
    is_archive = (filename or urlsplit(value).path).endswith(ARCHIVE_ENDINGS)
    extract = uri.get("extract", True) and is_archive and not is_executable
    return Uri(value, extract=extract, executable=is_executable, filename=filename)
