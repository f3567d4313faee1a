"""Compiles the generated methods of a dataclass when they are first used, instead of at its import.

A frozen dataclass has six such methods, and Python compiles each from text at every start. For the planner, that is a
fifth of a command's time, although a command calls few of them. The methods stay those that Python generates, and after
their first use they are ordinary attributes of their class.

This wraps a private function that Python 3.11 and 3.12 have. Later versions compile a class in one piece, and are left
as they are.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from functools import partial
from types import FunctionType, MethodType
from typing import Any


def defer() -> None:
    """Affect all dataclasses that this process defines from now on."""
    if (create := getattr(dataclasses, "_create_fn", None)) is not None:
        vars(dataclasses)["_create_fn"] = partial(_DeferredMethod, create)


class _DeferredMethod:
    """Stands in for a method, and replaces itself with it."""

    def __init__(self, create: Callable[..., FunctionType], name: str, *source: object, **options: object) -> None:
        self.__name__ = name
        self._create = partial(create, name, *source, **options)
        self._method: FunctionType | None = None

    def _compiled(self) -> FunctionType:
        if self._method is None:
            self._method = self._create()
        return self._method

    def __get__(self, instance: object, owner: type) -> Any:
        method = self._compiled()
        for base in owner.__mro__:
            if vars(base).get(self.__name__) is self:
                method.__qualname__ = f"{base.__qualname__}.{self.__name__}"
                setattr(base, self.__name__, method)
        return method if instance is None else MethodType(method, instance)

    def __call__(self, *arguments: object) -> object:
        """Run ``__repr__``, which Python wraps in another function."""
        return self._compiled()(*arguments)
