"""Edits single fields in a manifest's text, preserving comments and formatting. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import yaml

from pgherd.client.manifests.yaml_text import compose, dump
from pgherd.errors import Fault, ManifestError
from pgherd.fields.paths import path_of

NULL = "tag:yaml.org,2002:null"


def value_at(text: str, path: Sequence[str]) -> str:
    """Return the scalar at ``path``, or an empty string if there is none or the YAML is invalid."""
    node = _found(text, path)
    return str(node.value) if isinstance(node, yaml.ScalarNode) and node.tag != NULL else ""


def items_at(text: str, path: Sequence[str]) -> list[str]:
    """Return the scalars of the list at ``path``."""
    node = _found(text, path)
    items = node.value if isinstance(node, yaml.SequenceNode) else ()
    return [str(item.value) for item in items if isinstance(item, yaml.ScalarNode)]


def with_value(text: str, path: Sequence[str], value: Any) -> str:
    """Set the value at ``path`` in flow style, creating missing parents. ``None`` removes the field.

    Raises ManifestError if the YAML is invalid or a parent is not a mapping.
    """
    try:
        root = _root(text)
    except yaml.YAMLError as error:
        raise ManifestError("the manifest", [Fault("manifest", f"is not valid YAML: {error}")]) from None
    if value is None:
        return _removed(text, root, path)
    if node := _node(root, path):
        if isinstance(node, yaml.CollectionNode) and not node.flow_style:
            raise ManifestError("the manifest", [Fault(".".join(path), "is not a scalar", "edit the text")])
        return _replaced(text, node, value)
    depth = len(path) - 1
    while depth and _node(root, path[:depth]) is None:
        depth -= 1
    parent = _node(root, path[:depth])
    if parent is not None and parent.tag == NULL:
        return with_value(_replaced(text, parent, {}), path, value)
    if not isinstance(parent, yaml.MappingNode):
        raise ManifestError("the manifest", [Fault(".".join(path[:depth]), "is not a mapping", "edit the text")])
    return _added(text, parent, path[depth:], value)


def first_key(text: str, path: Sequence[str]) -> str:
    """Return the first key of the mapping at ``path``, or an empty string if there is none or the YAML is invalid."""
    return next((str(key.value) for key in _keys(text, path)), "")


def with_key(text: str, path: Sequence[str], name: str) -> str:
    """Rename the last key of ``path``, if it exists."""
    key = next((key for key in _keys(text, path[:-1]) if key.value == path[-1]), None)
    return _replaced(text, key, name) if key else text


def with_spelling(text: str, field: str, name: str) -> str:
    """Rename the key of a ``field`` that is written as in a fault, such as ``spec.sidecars[0].imag``."""
    key = next((key for parts, key in _all_keys(_found(text, ())) if path_of(parts) == field), None)
    return _replaced(text, key, name) if key else text


def _all_keys(node: yaml.Node | None, *above: str | int) -> Iterator[tuple[tuple[str | int, ...], yaml.Node]]:
    if isinstance(node, yaml.MappingNode):
        for key, child in node.value:
            yield (*above, str(key.value)), key
            yield from _all_keys(child, *above, str(key.value))
    elif isinstance(node, yaml.SequenceNode):
        for index, child in enumerate(node.value):
            yield from _all_keys(child, *above, index)


def _replaced(text: str, node: yaml.Node, value: Any) -> str:
    before = text[: node.start_mark.index]
    return before + (" " if before.endswith(":") else "") + _scalar(value) + text[node.end_mark.index :]


def _removed(text: str, root: yaml.Node | None, path: Sequence[str]) -> str:
    """Remove a field, and each parent below the top that has no other field."""
    parent = _node(root, path[:-1])
    if not isinstance(parent, yaml.MappingNode) or _node(root, path) is None:
        return text
    if len(parent.value) == 1 and len(path) > 2:
        return _removed(text, root, path[:-1])
    index = next(index for index, (key, _) in enumerate(parent.value) if key.value == path[-1])
    start, end = parent.value[index][0].start_mark.index, _end(parent.value[index][1])
    if not parent.flow_style:
        return text[: text.rfind("\n", 0, start) + 1] + text[end - 1 :].partition("\n")[2]
    if index + 1 < len(parent.value):
        return text[:start] + text[parent.value[index + 1][0].start_mark.index :]
    return text[: _end(parent.value[index - 1][1]) if index else start] + text[end:]


def _keys(text: str, path: Sequence[str]) -> list[yaml.ScalarNode]:
    node = _found(text, path)
    entries = node.value if isinstance(node, yaml.MappingNode) else ()
    return [key for key, _ in entries if isinstance(key, yaml.ScalarNode)]


def _found(text: str, path: Sequence[str]) -> yaml.Node | None:
    try:
        return _node(_root(text), path)
    except (yaml.YAMLError, RecursionError):
        return None


def _root(text: str) -> yaml.Node | None:
    return next(compose(text), None)


def _node(node: yaml.Node | None, path: Sequence[str]) -> yaml.Node | None:
    for key in path:
        if not isinstance(node, yaml.MappingNode):
            return None
        node = next((child for name, child in node.value if name.value == key), None)
    return node


def _scalar(value: Any) -> str:
    """Format a value as one line of YAML. A string that resembles a number is quoted."""
    return str(dump(value, default_flow_style=True, width=10**6)).removesuffix("\n").removesuffix("\n...")


def _added(text: str, parent: yaml.MappingNode, keys: Sequence[str], value: Any) -> str:
    """A new entry after the last one of the mapping, in its style."""
    keys = [_scalar(key) for key in keys]
    if parent.flow_style or not parent.value:
        nested = _scalar(value)
        for key in reversed(keys[1:]):
            nested = f"{{{key}: {nested}}}"
        end = parent.end_mark.index - 1
        comma = ", " if parent.value else ""
        return f"{text[:end].rstrip()}{comma}{keys[0]}: {nested}{text[end:]}"
    indent = parent.start_mark.column
    lines = [f"{' ' * (indent + 2 * level)}{key}:" for level, key in enumerate(keys)]
    lines[-1] += f" {_scalar(value)}"
    end = _end(parent)
    line_end = text.find("\n", end) if end == 0 or text[end - 1] != "\n" else end - 1
    if line_end < 0:
        return "\n".join([text.rstrip("\n"), *lines]) + "\n"
    return text[: line_end + 1] + "\n".join(lines) + "\n" + text[line_end + 1 :]


def _end(node: yaml.Node) -> int:
    """Return the offset after a node. A block mapping's own end mark would include trailing comments."""
    if isinstance(node, yaml.MappingNode | yaml.SequenceNode) and node.value and not node.flow_style:
        last = node.value[-1]
        return _end(last[1] if isinstance(last, tuple) else last)
    return int(node.end_mark.index)
