"""The way in which patches change Patroni."""

from __future__ import annotations

import sys
import types
import uuid

import pytest

from pgherd_instance.system.patching import add, replace, wrap


@pytest.fixture
def module(monkeypatch: pytest.MonkeyPatch) -> types.ModuleType:
    class Server:
        method = lambda self, word: word  # noqa: E731
        static = staticmethod(lambda word: word)
        of_class = classmethod(lambda cls, word: word)
        value = property(lambda self: "own")

    module = types.ModuleType(f"patched_{uuid.uuid4().hex}")
    module.Server = Server
    monkeypatch.setitem(sys.modules, module.__name__, module)
    return module


def test_wrappers_nest_and_keep_the_kind_of_a_method(module: types.ModuleType) -> None:
    def named(name: str) -> object:
        return lambda original, *arguments: f"{name}({original(*arguments)})"

    for name in ("method", "static", "of_class", "value"):
        wrap(f"{module.__name__}.Server.{name}", named("outer"), named("inner"))
    server = module.Server()
    results = {server.method("own"), server.static("own"), module.Server.of_class("own"), server.value}
    assert results == {"outer(inner(own))"}


def test_a_name_is_changed_once(module: types.ModuleType) -> None:
    replace(f"{module.__name__}.Server.method", print)
    with pytest.raises(RuntimeError, match=r"Server\.method is already patched.*hooks"):
        replace(f"{module.__name__}.Server.method", print)


def test_a_renamed_or_new_name_is_refused(module: types.ModuleType) -> None:
    with pytest.raises(AttributeError, match=r"lacks \w+\.Server\.renamed"):
        replace(f"{module.__name__}.Server.renamed", print)
    with pytest.raises(AttributeError, match="renamed"):
        wrap(f"{module.__name__}.Server.renamed", print)
    with pytest.raises(AttributeError, match=r"already has \w+\.Server\.method"):
        add(f"{module.__name__}.Server.method", print)
