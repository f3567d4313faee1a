"""Computes a function of the context once.

Builders ask for the same summary of the manifest for each role or privilege, which would take quadratic time.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import TypeVar, cast

from pgherd.desired.context import Context

T = TypeVar("T")


def per_context(function: Callable[[Context], T]) -> Callable[[Context], T]:
    """Keep the result on the context, as ``functools.cached_property`` does. Callers must not change it."""
    name = f"{function.__module__}.{function.__name__}"

    @wraps(function)
    def cached(ctx: Context) -> T:
        results = vars(ctx)
        if name not in results:
            results[name] = function(ctx)
        return cast("T", results[name])

    return cached
