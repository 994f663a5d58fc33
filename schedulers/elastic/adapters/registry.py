"""The adapters by the `kind` of a definition. Each is imported when it is first used."""

import importlib
from typing import Any

import httpx

from schedulers.elastic.adapters.adapter import Adapter
from schedulers.elastic.definition import Definition
from schedulers.sdk.http import HttpError, convert

ADAPTERS = {
    "dask": "DaskAdapter",
    "gitlab": "GitLabAdapter",
    "jenkins": "JenkinsAdapter",
    "yarn": "YarnAdapter",
}


def find_adapter(kind: str) -> type[Adapter[Any]]:
    """Return the adapter class of a kind. Raises: HttpError."""
    if kind not in ADAPTERS:
        text = f"there is no adapter {kind!r}; use one of {', '.join(ADAPTERS)}"
        raise HttpError(400, text, field="kind")
    module = importlib.import_module(f"schedulers.elastic.adapters.{kind}")
    found: type[Adapter[Any]] = getattr(module, ADAPTERS[kind])
    return found


def make_adapter(
    kind: type[Adapter[Any]], definition: Definition, http: httpx.AsyncClient
) -> Adapter[Any]:
    """Return the adapter of a cluster. Raises: HttpError if the settings are not valid."""
    settings: Any = convert(definition.settings, kind.settings_type, field="settings")
    adapter = kind(definition.name, definition.home.rstrip("/"), settings, http)
    adapter.max_capacity = definition.growth_limit
    adapter.default_capacity = definition.sizes[definition.default_profile]
    return adapter
