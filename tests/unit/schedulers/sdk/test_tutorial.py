"""The examples of docs/frameworks/sdk.md."""

import re
from pathlib import Path

PAGE = Path(__file__).parents[4] / "docs/frameworks/sdk.md"


def test_tutorial_fits_in_30_lines_and_passes_its_own_test():
    program, test = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)[:2]
    assert program.count("\n") <= 30
    namespace = {"__name__": "tutorial"}
    exec(program + test, namespace)
    namespace["test_tasks_survive_a_failover"]()
