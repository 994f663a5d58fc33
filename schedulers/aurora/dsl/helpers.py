"""The functions with which `.aurora` files order processes, compose tasks and format options."""

import itertools
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from types import SimpleNamespace
from typing import Any

from pystachio import Empty

from schedulers.aurora.dsl.schema import GB, Constraint, Process, Resources, Task


def order(*processes: Any) -> list[Any]:
    """Return the constraints that run these processes, or processes of these names, in turn."""
    for each in processes:
        if not isinstance(each, (Process, str)):
            raise TypeError(f"order() takes processes or their names, not a {type(each).__name__}")
    return [
        Constraint(order=[each if isinstance(each, str) else each.name() for each in processes])
    ]


def make_sequential(task: Any) -> Any:
    """Return the task with its processes ordered as they are listed."""
    if _items(task.constraints()):
        raise ValueError("a SequentialTask cannot have constraints; use Task")
    return task(constraints=order(*_items(task.processes())))


def sequential_task(*arguments: Any, **fields: Any) -> Any:
    """Return a task whose processes run in turn."""
    return make_sequential(Task(*arguments, **fields))


def simple_task(name: str, command: str) -> Any:
    """Return a task with one process, one CPU, and 1 GiB each of memory and disk."""
    size = Resources(cpu=1.0, ram=GB, disk=GB)
    return Task(name=name, processes=[Process(name=name, cmdline=command)], resources=size)


def combine_tasks(*tasks: Any, **fields: Any) -> Any:
    """Return a task that runs these tasks at the same time, with the sum of their resources."""
    return _merge(tasks, sum, [], fields)


def concat_tasks(*tasks: Any, **fields: Any) -> Any:
    """Return a task that runs these tasks in turn, with the largest of each resource."""
    between = [
        constraint
        for earlier, later in itertools.pairwise(tasks)
        for pair in itertools.product(_items(earlier.processes()), _items(later.processes()))
        if pair[0] != pair[1]
        for constraint in order(*pair)
    ]
    return _merge(tasks, max, between, fields)


def format_options(long_prefix: str, /, *options: Any, **named: Any) -> str:
    """Format flags, and dictionaries of options, as command-line arguments."""
    words = []
    for option in (*options, named):
        for name, value in option.items() if isinstance(option, Mapping) else [(option, None)]:
            words.append(f"{'-' if len(name) == 1 else long_prefix}{name}")
            words += [str(value)] if value else []
    return " ".join(words)


def _items(container: Any) -> list[Any]:
    return [] if container is Empty else list(container)


def _unique(containers: Iterable[Any]) -> list[Any]:
    return list(dict.fromkeys(item for each in containers for item in _items(each)))


def _total(sizes: Iterable[Any], reduce: Callable[[list[float]], float]) -> Any:
    given = [each.get() for each in sizes if each is not Empty]
    names = Resources.TYPEMAP
    return Resources({name: reduce([0, *(each.get(name, 0) for each in given)]) for name in names})


def _merge(
    tasks: tuple[Any, ...],
    reduce: Callable[[list[float]], float],
    constraints: list[Any],
    fields: dict[str, Any],
) -> Any:
    """Return the last task with the processes, constraints and resources of all of them."""
    if not tasks:
        return Task()
    merged = {
        "processes": _unique(each.processes() for each in tasks),
        "constraints": _unique(each.constraints() for each in tasks) + constraints,
        "resources": _total((each.resources() for each in tasks), reduce),
    }
    return tasks[-1](**(merged | fields))


_java_options, _python_options = partial(format_options, "-"), partial(format_options, "--")
NAMES: dict[str, Any] = {
    "order": order,
    "SequentialTask": sequential_task,
    "SimpleTask": simple_task,
    "combine_tasks": combine_tasks,
    "concat_tasks": concat_tasks,
    "java_options": _java_options,
    "python_options": _python_options,
    "Options": SimpleNamespace(java=_java_options, python=_python_options),
    "Processes": SimpleNamespace(order=order),
    "Tasks": SimpleNamespace(
        combine=combine_tasks, concat=concat_tasks, simple=simple_task, sequential=make_sequential
    ),
    "Units": SimpleNamespace(
        resources_sum=lambda *sizes: _total(sizes, sum), resources_max=partial(_total, reduce=max)
    ),
}
