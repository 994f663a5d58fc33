"""Decides whether every call that fitted an old signature fits a new one and means the same."""

import ast
from dataclasses import dataclass


@dataclass
class Signature:
    kind: str  # "def", "async def" or "class"
    positional: list[str]
    keywords: list[str]
    defaults: dict[str, str]
    has_varargs: bool
    has_kwargs: bool


def parse_signature(description):
    kind, parenthesis, rest = description.partition(" < ")[0].partition("(")
    arguments = ast.parse(f"def f{parenthesis}{rest}: ...").body[0].args
    positional = [each.arg for each in arguments.posonlyargs + arguments.args]
    defaults = [
        *zip(reversed(positional), reversed(arguments.defaults), strict=False),
        *zip((each.arg for each in arguments.kwonlyargs), arguments.kw_defaults, strict=True),
    ]
    return Signature(
        kind=kind,
        positional=positional,
        keywords=[each.arg for each in arguments.args + arguments.kwonlyargs],
        defaults={name: ast.unparse(default) for name, default in defaults if default},
        has_varargs=arguments.vararg is not None,
        has_kwargs=arguments.kwarg is not None,
    )


def is_compatible(old_description, new_description):
    """A parameter may be renamed if its old name stays as a keyword. New ones need a default."""
    if "(" not in new_description:
        return False
    old, new = parse_signature(old_description), parse_signature(new_description)
    if old.kind != new.kind or old.has_varargs > new.has_varargs or old.has_kwargs > new.has_kwargs:
        return False
    if len(new.positional) < len(old.positional) or not set(old.keywords) <= set(new.keywords):
        return False
    renamed = dict(zip(old.positional, new.positional, strict=False))
    if any(before != after and after in old.keywords for before, after in renamed.items()):
        return False
    if any(
        new.defaults.get(renamed.get(name, name)) != old.defaults[name] for name in old.defaults
    ):
        return False
    required = {*new.positional, *new.keywords} - new.defaults.keys()
    return required <= {*old.positional, *old.keywords}
