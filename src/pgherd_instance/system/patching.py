"""The only way to change Patroni's code. A target is a dotted name, such as ``patroni.ha.Ha.recover``.

Invariant: each target is changed once, so the order of installation does not matter. Patches that share a target are
listed in :mod:`pgherd_instance.patroni.hooks`. A target that Patroni has renamed stops the start.
"""

from __future__ import annotations

import functools
import inspect
import pkgutil
from collections.abc import Callable
from typing import Any

Original = Callable[..., Any]
"""Patroni's function, or the next wrapper around it. A method takes its object as the first argument."""

CHANGED: set[str] = set()
"""The targets that this process has changed."""


def wrap(target: str, *wrappers: Callable[..., Any]) -> None:
    """Route the calls of a method or property through ``wrappers``, the outermost first.

    Each wrapper receives an :data:`Original`, followed by the arguments of the call.
    """
    found = inspect.getattr_static(*_locate(target))
    function = getattr(found, "fget", None) or getattr(found, "__func__", found)
    for wrapper in reversed(wrappers):
        function = functools.partial(wrapper, function)

    def call(*arguments: Any, **options: Any) -> Any:
        return function(*arguments, **options)

    replace(target, call if inspect.isfunction(found) else type(found)(call))


def replace(target: str, value: object) -> None:
    """Replace a name that Patroni has."""
    _set(target, value, exists=True)


def add(target: str, value: object) -> None:
    """Define a name that Patroni lacks."""
    _set(target, value, exists=False)


def _set(target: str, value: object, *, exists: bool) -> None:
    if target in CHANGED:
        raise RuntimeError(f"{target} is already patched. List both patches in pgherd_instance.patroni.hooks")
    owner, name = _locate(target)
    if hasattr(owner, name) != exists:
        raise AttributeError(f"this version of Patroni {'lacks' if exists else 'already has'} {target}")
    setattr(owner, name, value)
    CHANGED.add(target)


def _locate(target: str) -> tuple[object, str]:
    owner, _, name = target.rpartition(".")
    return pkgutil.resolve_name(owner), name
