"""Finds the names that our patches change, by installing them, and hashes Patroni's code for each.

Prints the patches of each name, and the names that really differ afterwards. ``--write`` records the hashes instead.
"""

from __future__ import annotations

import ast
import functools
import hashlib
import json
import os
import sys
import tempfile
from collections.abc import Iterator
from importlib import import_module, metadata
from pathlib import Path
from typing import Any

from pgherd_instance.patroni import __main__ as series
from pgherd_instance.system.patching import CHANGED

REVIEWED = Path(__file__).with_name("reviewed.json")
UNDEFINED = "not defined here"
"""The name is new or inherited. If Patroni defines it later, the patch would hide that."""


def digest(name: str) -> str:
    """Hash the text that defines a dotted name. Bytecode and syntax trees differ between versions of Python."""
    path, inside = Path(str(metadata.distribution("patroni").locate_file(""))), name.split(".")
    while (path / inside[0]).is_dir():
        path /= inside.pop(0)
    file = path / f"{inside.pop(0)}.py" if (path / f"{inside[0]}.py").exists() else path / "__init__.py"
    code = code_of(file.read_text(), inside)
    return hashlib.sha256(code.encode()).hexdigest()[:16] if code else UNDEFINED


def code_of(source: str, names: list[str]) -> str:
    """Return the lines that define a name in a module, without its docstring, blank lines and comment lines."""
    nodes: list[Any] = [_parse(source)]
    for name in names:
        nodes = [node for outer in nodes for node in outer.body if name in _defined(node)]
    numbers: set[int] = set()
    for node in nodes:
        first = min(part.lineno for part in (node, *getattr(node, "decorator_list", ())))
        numbers.update(range(first, node.end_lineno + 1))
        if isinstance(node, ast.FunctionDef) and ast.get_docstring(node):
            numbers.difference_update(range(node.body[0].lineno, (node.body[0].end_lineno or 0) + 1))
    lines = (line for number, line in enumerate(source.split("\n"), 1) if number in numbers)
    return "\n".join(line for line in lines if line.strip() and not line.strip().startswith("#"))


_parse = functools.cache(ast.parse)


def _defined(node: Any) -> list[str]:
    parts = (node, getattr(node, "target", None), *getattr(node, "targets", ()))
    return [getattr(part, "name", None) or getattr(part, "id", "") for part in parts]


def _attributes() -> dict[str, object]:
    """Return all attributes of Patroni's modules and of their classes."""
    owners = {name: module for name, module in sys.modules.items() if name.partition(".")[0] == "patroni"}
    for module in list(owners):
        owners.update(_classes(module, owners[module]))
    return {f"{owner}.{name}": value for owner, names in owners.items() for name, value in vars(names).items()}


def _classes(path: str, owner: object) -> Iterator[tuple[str, type]]:
    """Yield the classes that are defined in a module or class, with those inside them."""
    for name, value in vars(owner).items():
        if isinstance(value, type) and f"{value.__module__}.{value.__qualname__}" == f"{path}.{name}":
            yield f"{path}.{name}", value
            yield from _classes(f"{path}.{name}", value)


def _file(module: str) -> str:
    return module.removeprefix("pgherd_instance.").removeprefix("patroni.").replace(".", "/") + ".py"


def _files_behind(wrapper: Any, hooks: Any) -> list[str]:
    """A wrapper of ``hooks`` stands for the callbacks in the lists that it reads."""
    if wrapper.__module__ != hooks.__name__:
        return [_file(wrapper.__module__)]
    lists = [getattr(hooks, name) for name in wrapper.__code__.co_names if name.isupper()]
    return [_file(callback.__module__) for callbacks in lists for callback in callbacks]


def install() -> dict[str, Any]:
    for module in ("postgresql", "ha", "api", "config", "daemon", "dcs.etcd3", "dcs.kubernetes", "watchdog"):
        import_module(f"patroni.{module}")
    before, patches = _attributes(), {}
    for patch in series.patches(with_etcd=True):
        getattr(import_module(patch), "install", lambda: None)()
        patches.update({name: [_file(patch)] for name in CHANGED - patches.keys()})
    hooks = import_module("pgherd_instance.patroni.hooks")
    hooks.install(with_etcd=True)
    for name, chain in hooks.wrappers(with_etcd=True).items():
        patches[name] = list(dict.fromkeys(file for wrapper in chain for file in _files_behind(wrapper, hooks)))
    owners = {name.rpartition(".")[0] for name in before}
    changed = [
        name
        for name, value in _attributes().items()
        if name.rpartition(".")[0] in owners and before.get(name, before) is not value and name not in sys.modules
    ]
    return {"patches": patches, "changed": changed}


def main() -> None:
    with tempfile.NamedTemporaryFile("w") as configuration:
        configuration.write("{}")
        configuration.flush()
        os.environ["PGHERD_PATRONI_YML"] = configuration.name
        found = install()
    if sys.argv[1:] == ["--write"]:
        REVIEWED.write_text(json.dumps({name: digest(name) for name in sorted(found["patches"])}, indent=2) + "\n")
    else:
        json.dump(found, sys.stdout)


if __name__ == "__main__":
    main()
