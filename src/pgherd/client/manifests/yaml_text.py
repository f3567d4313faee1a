"""YAML as kubectl and Helm read it.

Their parser is a port of libyaml, which also reads this text: tabs are allowed after a value or a colon. Scalars get
the types that their libraries give them (sigs.k8s.io/yaml): ``y`` is true, ``010`` is 8, ``1e3`` is 1000, ``12:30`` and
dates are text. Each key becomes text, as JSON needs it.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Hashable, Iterator
from typing import Any

import yaml

try:
    from yaml import CSafeDumper as SafeDumper
    from yaml import CSafeLoader as SafeLoader
except ImportError:  # PyYAML was built without libyaml: it reads the same text, but no tabs, and ten times slower
    from yaml import SafeDumper, SafeLoader  # type: ignore[assignment]

TEXT = "tag:yaml.org,2002:str"
_TRUE = frozenset({"y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"})
_FALSE = frozenset({"n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"})
_WHOLE = r"[-+]?(?:0[xX][0-9a-fA-F_]+|0[bB][01_]+|0[oO][0-7_]+|[0-9][0-9_]*)"
_NUMBER = r"[-+]?(?:\.[0-9][0-9_]*|[0-9][0-9_]*(?:\.[0-9_]*)?)(?:_*[eE][-+]?[0-9]+)?"
LARGEST_WHOLE = 1e21
"""Numbers from here on keep their exponent in JSON."""


class _Loader(SafeLoader):
    """Resolves and constructs scalars as described above."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Hashable, Any]:
        """Construct a mapping whose keys are strings."""
        return {_key(key, node): value for key, value in super().construct_mapping(node, deep).items()}


class Dumper(SafeDumper):
    """Quotes text that :class:`_Loader` or PyYAML would not read as text. Writes every object out, without aliases."""

    def ignore_aliases(self, data: object) -> bool:
        """True for everything."""
        return True


def compose(text: str) -> Iterator[yaml.Node]:
    """The nodes of all documents, with lines and columns. Raises yaml.YAMLError."""
    return (node for node in yaml.compose_all(text, Loader=_Loader) if node is not None)


def construct(node: yaml.Node) -> Any:
    """The value of a node. Raises yaml.YAMLError."""
    loader = _Loader("")
    try:
        return loader.construct_document(node)
    finally:
        loader.dispose()


def load(text: str) -> Any:
    """The value of the first document; None if there is none. Raises yaml.YAMLError."""
    node = next(compose(text), None)
    return None if node is None else construct(node)


def dump(value: Any, **options: Any) -> str:
    """Block style by default. Text that one of the YAML libraries reads as something else is quoted: ``"1e3"``."""
    options = {"sort_keys": False, "allow_unicode": True, "default_flow_style": False} | options
    return str(yaml.dump(value, Dumper=Dumper, **options))


def key_text(node: yaml.Node) -> str:
    """A key as it is sent: ``yes`` without quotes is ``true``."""
    return str(node.value) if node.tag == TEXT else _key(construct(node), node)


def _key(key: Any, node: yaml.Node) -> str:
    if isinstance(key, bool):
        return str(key).lower()
    if key is None or not isinstance(key, str | int | float):
        problem = f"a key must be text, not {'empty' if key is None else 'a list or a mapping'}"
        raise yaml.constructor.ConstructorError(None, None, problem, node.start_mark)
    return str(key)


def _boolean(_: Any, node: yaml.ScalarNode) -> bool:
    return node.value in _TRUE


def _whole(loader: Any, node: yaml.ScalarNode) -> int | float | str:
    """Raises no error for ``08``, which is a decimal number for these libraries."""
    text = node.value.replace("_", "")
    for base in (0, 8):  # 0: by the prefix 0x, 0o, 0b or none; 8: 010
        try:
            return int(text, base)
        except ValueError:
            continue
    return _number(loader, node)


def _number(_: Any, node: yaml.ScalarNode) -> int | float | str:
    try:
        number = float(node.value.replace("_", ""))
    except ValueError:
        return str(node.value)
    if number in (float("inf"), float("-inf")):
        return str(node.value)
    return int(number) if number.is_integer() and abs(number) < LARGEST_WHOLE else number


def _binary(loader: Any, node: yaml.ScalarNode) -> str:
    return base64.b64decode(loader.construct_scalar(node)).decode("utf-8", "replace")


def _scalar(loader: Any, node: yaml.ScalarNode) -> str:
    return str(loader.construct_scalar(node))


_Loader.yaml_implicit_resolvers = {}
for _tag, _pattern, _first in (
    ("bool", "|".join(sorted(_TRUE | _FALSE)), "yYnNtTfFoO"),
    ("null", "~|null|Null|NULL|", ["~", "n", "N", ""]),
    ("merge", "<<", "<"),
    ("int", _WHOLE, "-+0123456789"),
    ("float", _NUMBER, "-+0123456789."),
):
    _Loader.add_implicit_resolver(f"tag:yaml.org,2002:{_tag}", re.compile(f"(?:{_pattern})\\Z"), list(_first))
for _tag, _constructor in (
    ("bool", _boolean),
    ("int", _whole),
    ("float", _number),
    ("binary", _binary),
    ("timestamp", _scalar),
    ("merge", _scalar),
):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", _constructor)
Dumper.yaml_implicit_resolvers = {
    first: [*_Loader.yaml_implicit_resolvers.get(first, []), *yaml.SafeDumper.yaml_implicit_resolvers.get(first, [])]
    for first in {*_Loader.yaml_implicit_resolvers, *yaml.SafeDumper.yaml_implicit_resolvers}
}
