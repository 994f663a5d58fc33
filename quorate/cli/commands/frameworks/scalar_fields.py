"""Find the names of the fields that take a number or a boolean in any kind of definition."""

from functools import cache

from msgspec import inspect

from schedulers.batch.definition import Definition as BatchJob
from schedulers.cron.job import Job as CronJob
from schedulers.elastic.adapters.registry import ADAPTERS, find_adapter
from schedulers.elastic.definition import Definition as Cluster
from schedulers.services.definitions.pod import Pod
from schedulers.services.stateful.definition import SetDefinition


@cache
def scalar_fields() -> tuple[set[str], set[str]]:
    """Return the names of the numeric and of the boolean fields. A list counts as its items."""
    settings = (find_adapter(each).settings_type for each in ADAPTERS)
    kinds = (
        SetDefinition,
        Pod,
        CronJob,
        BatchJob,
        Cluster,
        *settings,
    )  # A set has an app's fields.
    numbers, booleans, seen = set[str](), set[str](), set[type]()
    queue = [("", each) for each in inspect.multi_type_info(kinds)]
    for name, info in queue:  # The queue grows with the parts of each type.
        match info:
            case inspect.IntType() | inspect.FloatType():
                numbers.add(name)
            case inspect.BoolType():
                booleans.add(name)
            case inspect.StructType() if info.cls not in seen:
                seen.add(info.cls)
                queue += [(each.encode_name, each.type) for each in info.fields]
            case inspect.UnionType():
                queue += [(name, each) for each in info.types]
            case inspect.CollectionType():
                queue.append((name, info.item_type))
            case inspect.DictType():
                queue.append(("", info.value_type))
            case inspect.Metadata():
                queue.append((name, info.type))
    return numbers, booleans
