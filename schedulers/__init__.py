"""The SDK for writing frameworks, and the frameworks that are included with Quorate."""

from protocol.model.task import is_ended
from schedulers.driver import Driver, Scheduler
from schedulers.identity import Framework

__all__ = ["Driver", "Framework", "Scheduler", "is_ended"]
