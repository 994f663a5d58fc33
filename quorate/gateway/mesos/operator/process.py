"""The facts about the master process: its address, its settings and its files."""

import time
from typing import NoReturn

import msgspec

from protocol.model.uris import redact_secrets
from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.translation.agents import split_address, write_master_info
from quorate.gateway.mesos.translation.values import SECOND_NS
from schedulers.sdk.http.errors import HttpError

STARTED_S = time.time()  # The gateway starts together with its master.
WILDCARDS = ("", "0.0.0.0", "::")  # noqa: S104 - these are compared, not bound


def get_master(call: Call) -> Json:
    """Describe this gateway as the leader, because every gateway reaches the leading master."""
    config, state = call.gateway.config, call.gateway.mirror.state
    host, port = split_address(config.http)
    if host in WILDCARDS:
        host = split_address(config.name)[0]
    return {
        "master_info": write_master_info(state.origin, host, port),
        "start_time": STARTED_S,
        "elected_time": state.taken_over_ns / SECOND_NS,
    }


def flags_of(call: Call) -> dict[str, str]:
    """Return the master's settings, and `port`, which Mesos tools look for."""
    config = call.gateway.config
    flags = {name: _as_text(value) for name, value in msgspec.structs.asdict(config).items()}
    return flags | {"port": str(split_address(config.http)[1])}


def refuse_path(path: str) -> NoReturn:
    """A master logs to its standard error, so it has no `/master/log` or other files."""
    raise HttpError(404, f"the master has no file {path}; the gateways of agents serve sandboxes")


def _as_text(value: object) -> str:
    return redact_secrets(value) if isinstance(value, str) else msgspec.json.encode(value).decode()
