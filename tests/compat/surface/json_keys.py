"""Describes a JSON value by the paths of its keys, such as `apps[].tasks[].id`."""

from urllib.parse import quote


def describe_keys(value, path=""):
    """Return the path of every key. The items of a list share the path of the list."""
    if isinstance(value, list):
        return {found for each in value for found in describe_keys(each, f"{path}[]")}
    paths = set()
    for key, each in value.items() if isinstance(value, dict) else ():
        own = f"{path}.{quote(key)}".removeprefix(".")
        paths |= {own, *describe_keys(each, own)}
    return paths


def common_keys(runs):
    """Return the paths that all runs have, by subject. This drops the keys that are random ids."""
    common = {}
    for subject in runs[0]:
        paths = set.intersection(*(run[subject] for run in runs))
        implied = {each.rpartition(".")[0].rstrip("[]") for each in paths}
        common[subject] = sorted(paths - implied)
    return common
