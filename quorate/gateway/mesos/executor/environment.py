"""Builds the environment in which a Mesos executor expects to start."""

import socket
from collections.abc import Mapping

from quorate.gateway.mesos.executor.launch import Setup

NATIVE_TOKEN = "QUORATE_EXECUTOR_TOKEN"  # noqa: S105 - a variable name, not a secret
GRACE_NS = 5_000_000_000  # The default of Mesos and of the agent.


def environment_of(
    inherited: Mapping[str, str], setup: Setup, endpoint: str, token: str
) -> dict[str, str]:
    """Return the executor's variables. `endpoint` is the shim's address, and `token` its secret.

    The variables of the executor's command are among the inherited ones, and they take precedence.
    """
    sandbox = inherited["QUORATE_SANDBOX"]
    is_checkpointed = bool(setup.framework_info.get("checkpoint"))
    grace_ns = setup.executor_info.get("shutdown_grace_period", {}).get("nanoseconds", GRACE_NS)
    variables = {
        "LIBPROCESS_IP": _resolve(inherited.get("QUORATE_AGENT_HOST", "")),
        "LIBPROCESS_PORT": "0",
        "MESOS_FRAMEWORK_ID": setup.framework_info["id"]["value"],
        "MESOS_EXECUTOR_ID": setup.executor_info["executor_id"]["value"],
        "MESOS_SLAVE_ID": setup.agent_info["id"]["value"],
        "MESOS_SLAVE_PID": f"slave(1)@{endpoint}",
        "MESOS_AGENT_ENDPOINT": endpoint,
        "MESOS_DIRECTORY": sandbox,
        "MESOS_SANDBOX": sandbox,
        "MESOS_CHECKPOINT": str(int(is_checkpointed)),
        "MESOS_HTTP_COMMAND_EXECUTOR": "0",
        "MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD": _format_duration(grace_ns),
        "MESOS_EXECUTOR_AUTHENTICATION_TOKEN": token,
    }
    if is_checkpointed:
        variables |= {"MESOS_RECOVERY_TIMEOUT": "15mins", "MESOS_SUBSCRIPTION_BACKOFF_MAX": "2secs"}
    return variables | {name: value for name, value in inherited.items() if name != NATIVE_TOKEN}


def _format_duration(duration_ns: int) -> str:
    seconds, rest_ns = divmod(duration_ns, 1_000_000_000)
    return f"{duration_ns}ns" if rest_ns else f"{seconds}secs"


def _resolve(host: str) -> str:
    try:
        return socket.gethostbyname(host)
    except (OSError, UnicodeError):
        return "127.0.0.1"
