"""Estimate the encoded size of a task's description."""

from collections.abc import Sequence

from protocol.messages.values import ISOLATION_UNSET, TaskDescription
from protocol.model.task_permissions import texts_of


def estimate_description_bytes(description: TaskDescription) -> int:
    """Return a generous estimate of a description's encoded size in bytes.

    The replicated state holds sums of these estimates, so every release must compute the same one.
    """
    container, discovery = description.container, description.discovery
    texts = [description.task_id, description.name, description.user, *description.command]
    texts += (description.replaces, description.group.name, container.image.name)
    texts += (discovery.name, discovery.visibility, description.execution.executor)
    if container.isolation is not ISOLATION_UNSET:
        texts += texts_of(container.isolation)
    for port in discovery.ports:
        texts += (port.name, port.protocol)
    for check in description.checks:
        texts += (check.path, *check.command)
    for uri in description.uris:
        texts += (uri.value, uri.filename, uri.checksum)
    for variable in description.environment:
        texts += (variable.name, variable.value)
    for label in description.labels:
        texts += (label.name, label.value)
    weight = 256 + len(description.execution.data) + len(description.opaque)
    for secret in container.secret_variables:
        texts += (secret.name, secret.secret)
    for file in container.files:
        texts += (file.path, file.digest, file.secret)
        weight += 32 + len(file.content)
    for mount in description.volumes:
        texts += (mount.volume, mount.path)
        weight += 16
    for items in description.resources.sets.values():
        texts += items
    for spans in description.resources.ranges.values():
        weight += 16 * len(spans)
    return weight + estimate_texts_bytes(texts)


def estimate_texts_bytes(texts: Sequence[str]) -> int:
    """Return the sum of `estimate_text_bytes` over the texts."""
    return 16 * len(texts) + len("".join(texts).encode())


def estimate_text_bytes(text: str) -> int:
    """Estimate a string's encoded size in bytes, including its pointer and padding."""
    return 16 + (len(text) if text.isascii() else len(text.encode()))
