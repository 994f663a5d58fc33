"""Runs Hadoop YARN, unmodified: the ResourceManager is the head and NodeManagers are the nodes."""

from schedulers.elastic.adapters.yarn.adapter import YarnAdapter
from schedulers.elastic.adapters.yarn.settings import YarnSettings

__all__ = ["YarnAdapter", "YarnSettings"]
