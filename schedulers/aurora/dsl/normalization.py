"""Rewrite the older and the unused fields of Aurora's schema into the form that `Job` accepts."""

from typing import Any

from schedulers.aurora.dsl.schema import AURORA_EXECUTOR_NAME, MB
from schedulers.field_error import FieldError

HTTP_FIELDS = ("endpoint", "expected_response", "expected_response_code")


def normalize(job: dict[str, Any]) -> list[FieldError]:
    """Change a job in place, and return warnings about ignored or unlikely values.

    Raises: FieldError.
    """
    warnings = []
    if job.pop("enable_hooks", False):
        warnings.append(FieldError("enable_hooks", "client hooks are not run"))
    if job.get("announce", {}).pop("zk_path", ""):
        problem = "this field is ignored, because instances are not announced in ZooKeeper"
        warnings.append(FieldError("announce.zk_path", problem))
    if job.pop("executor_config", {}).get("name", AURORA_EXECUTOR_NAME) != AURORA_EXECUTOR_NAME:
        raise FieldError("executor_config.name", "custom executors are not supported")
    if job.pop("daemon", False):
        job["service"] = True
    job.get("update_config", {}).pop("restart_threshold", None)
    for process in job.get("task", {}).get("processes", ()):
        process.pop("resources", None)
    for name in ("ram", "disk"):
        if 0 < (size := job.get("task", {}).get("resources", {}).get(name, 0)) < MB:
            problem = f"the unit is bytes, so {size} is less than 1 MiB; write {size}*MB for MiB"
            warnings.append(FieldError(f"task.resources.{name}", problem))
    _normalize_health_check(job.get("health_check_config", {}))
    _normalize_container(job)
    return warnings


def _normalize_health_check(config: dict[str, Any]) -> None:
    checker = config.setdefault("health_checker", {})
    if older := {name: config.pop(name) for name in HTTP_FIELDS if name in config}:
        checker["http"] = checker.get("http", {}) | older
    kind, command = config.pop("type", ""), config.pop("shell_command", None)
    if kind not in ("", "http", "shell"):
        raise FieldError("health_check_config.type", "expected 'http' or 'shell'")
    if kind == "shell" and not command:
        raise FieldError("health_check_config.type", "a shell check needs a shell_command")
    if command and kind != "http":
        checker["shell"] = {"shell_command": command}


def _normalize_container(job: dict[str, Any]) -> None:
    container = job.get("container", {})
    if container.get("kind") == "Container":
        docker = container.get("docker")
        job["container"] = docker and {"kind": "Docker"} | docker
    elif container.get("kind") == "Mesos" and container.get("image", {}).get("kind") == "AppcImage":
        raise FieldError("container.image", "Appc images are not supported; use DockerImage")
