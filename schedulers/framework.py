"""Public import path of `Framework` and `Scheduler`.

`Scheduler` and `Driver` refer to each other, so both are defined in `schedulers.driver`.
"""

from schedulers.driver import Scheduler
from schedulers.identity import Framework

__all__ = ["Framework", "Scheduler"]
