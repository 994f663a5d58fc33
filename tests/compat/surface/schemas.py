"""Describes Cap'n Proto schemas: `field@ordinal=Type` of structs, `member@number` of enums."""

import capnp

from .sources import ROOT, find_files


def describe_schemas():
    parser = capnp.SchemaParser()
    nodes, described = {}, {}
    for path in find_files("*.capnp"):
        name = str(path.relative_to(ROOT))
        schema = parser.load(str(path), imports=[str(ROOT)]).schema
        described[name] = [f"id={schema.node.id:#x}"]
        for nested in schema.node.nestedNodes:
            nodes[nested.id] = name, nested.name, schema.get_nested(nested.name).node
    for path, name, node in nodes.values():
        if node.which() == "enum":
            items = [f"{each.name}@{number}" for number, each in enumerate(node.enum.enumerants)]
        elif node.which() == "struct":
            items = [
                f"{field.name}@{field.ordinal.explicit}={_type_name(field.slot.type, nodes)}"
                for field in node.struct.fields
            ]
        else:
            items = []
        described[f"{path} {name}"] = items
    return described


def _type_name(field_type, nodes):
    kind = str(field_type.which())
    if kind == "list":
        return f"[{_type_name(field_type.list.elementType, nodes)}]"
    if kind in ("struct", "enum"):
        return nodes[getattr(field_type, kind).typeId][1]
    return kind
