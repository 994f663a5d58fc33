"""Turn the schedulers' file into validated `serve` commands, and run them under the supervisor."""

import difflib
import pkgutil
from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import Any

import structlog
import typer

from observability import logs
from protocol.errors import QuorateError
from protocol.model.access import validate_role
from protocol.parsing.addresses import parse_address
from protocol.support.settings import ConfigError
from quorate.cli.commands.frameworks.options import ServeOptions
from quorate.cli.commands.frameworks.serve import PreparedReplica, preparing_only
from quorate.cli.registry import COMMANDS
from quorate.cli.target import CommandError, MisuseError
from quorate.schedulers.config import KindConfig, load_config
from quorate.schedulers.supervisor import supervise


def run_replicas(path: str) -> None:
    """Serve until SIGTERM or SIGINT. Raises: MisuseError if the file is not valid."""
    try:
        replicas = prepare_replicas(path)
    except ConfigError as error:
        raise MisuseError(str(error)) from None
    for replica in replicas:
        for problem in replica.file_problems():
            raise MisuseError(f"{path}: {problem}")
    logs.configure(replicas[0].options.log_format)
    supervise({each.options.name: partial(_serve, each) for each in replicas})


def prepare_replicas(path: str) -> list[PreparedReplica]:
    """Return a replica for each enabled kind, without starting it. Raises: ConfigError."""
    configs = load_config(path)
    try:
        replicas = [_prepare(each) for each in configs]
        options = [each.options for each in replicas]
        addresses = [address for each in options for address in (each.listen, each.metrics)]
        fixed = [each for each in addresses if each and not each.endswith(":0")]
        for noun, values in (("name", [each.name for each in options]), ("address", fixed)):
            for value, count in Counter(values).items():
                if count > 1:
                    raise ValueError(f"the {noun} {value} is used twice; change one")
    except ValueError as error:
        raise ConfigError(f"{path}: {error}") from None
    return replicas


def _prepare(config: KindConfig) -> PreparedReplica:
    """Raises: ValueError, which names the key or the kind."""
    group = pkgutil.resolve_name(COMMANDS[config.kind.group].application)
    alone = typer.Typer(add_completion=False)
    alone.registered_commands = [each for each in group.registered_commands if each.name == "serve"]
    command = typer.main.get_command(alone)
    arguments = list(_arguments(config, command))
    try:
        with preparing_only() as prepared, command.make_context("serve", arguments) as context:
            command.invoke(context)
    except typer.BadParameter as error:
        flag = error.param.opts[0] if error.param else ""
        setting = config.settings.get(_key_of(flag))
        raise ValueError(f"{setting.key if setting else flag}: {error.message}") from None
    except CommandError as error:
        raise ValueError(f"{config.kind.name}: {error}") from None
    _check_values(config, prepared[0].options)
    return prepared[0]


def _check_values(config: KindConfig, options: ServeOptions) -> None:
    """Find the faults that would otherwise end the replica at each start. Raises: ValueError."""
    for name, address, port_min in (("listen", options.listen, 0), ("metrics", options.metrics, 1)):
        try:
            if address or name == "listen":
                parse_address(address, port_min)
        except ValueError as error:
            raise ValueError(f"{config.settings[name].key}: {error}") from None
    for role in options.roles:
        if problem := validate_role(role) if role else "a role cannot be empty":
            raise ValueError(f"{config.settings['role'].key}: {problem}")


def _arguments(config: KindConfig, command: Any) -> Iterator[str]:
    """Yield the flags for a kind's settings. Raises: ValueError."""
    known = {_key_of(flag): (flag, each) for each in command.params for flag in each.opts}
    for name, (key, value) in config.settings.items():
        if name not in known:
            similar = difflib.get_close_matches(name, known, n=1)
            close = "".join(f"did you mean {each}? " for each in similar)
            raise ValueError(
                f"{key}: unknown setting; {close}`quorate {config.kind.group} serve --help` lists "
                "the flags, and a flag of only one kind belongs in that kind's table"
            )
        flag, option = known[name]
        if option.is_flag:
            if not isinstance(value, bool):
                raise ValueError(f"{key}: expected true or false")
            yield from [flag] * value
            continue
        for each in value if option.multiple and isinstance(value, list) else [value]:
            if type(each) not in (str, int, float):
                expected = "a list of strings" if option.multiple else "a string or a number"
                raise ValueError(f"{key}: expected {expected}")
            yield f"{flag}={each}"


def _key_of(flag: str) -> str:
    return flag.removeprefix("--").replace("-", "_")


def _serve(replica: PreparedReplica) -> int:
    try:
        replica.serve()
    except (QuorateError, CommandError, OSError) as error:
        structlog.get_logger().error("the scheduler cannot run", reason=str(error))
        return 1
    return 0
