"""The expectations of all ways. Each module has a tuple ``WAYS``."""

from __future__ import annotations

import importlib
import pkgutil

from tests.system.inventory.expectations import Way


def all_ways() -> list[Way]:
    """Return the ways in the order of the manual: by module, and then as listed."""
    modules = sorted(module.name for module in pkgutil.iter_modules(__path__))
    return [way for name in modules for way in importlib.import_module(f"{__name__}.{name}").WAYS]
