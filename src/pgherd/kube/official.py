"""Minimal imports from the official asyncio client.

The client's two packages import all their submodules: the synchronous client with requests and oauthlib, and
``dynamic``. That one loads ``kubernetes-validate`` if it is installed, which parses a grammar in every process (0.6 s).
pgherd needs only three modules, so the packages are registered without running their ``__init__``. It runs on the first
attribute access, so other code in the process sees normal packages.
"""

from __future__ import annotations

import sys
from importlib.util import find_spec, module_from_spec
from types import ModuleType
from typing import Any

__all__ = ["Configuration", "RESTClientObject"]


class _PackageNotRun(ModuleType):
    """A package whose ``__init__`` has not run yet."""

    def __getattr__(self, name: str) -> Any:
        self.__class__ = ModuleType  # type: ignore[assignment]
        assert self.__spec__ is not None
        assert self.__spec__.loader is not None
        self.__spec__.loader.exec_module(self)
        return getattr(self, name)


def _enter(package: str) -> None:
    if package in sys.modules:
        return
    spec = find_spec(package)
    if spec is None:
        raise ModuleNotFoundError(f"No module named {package!r}", name=package)
    module = module_from_spec(spec)
    module.__class__ = _PackageNotRun
    sys.modules[package] = module
    above, _, name = package.rpartition(".")
    if above:
        setattr(sys.modules[above], name, module)


_enter("kubernetes")
_enter("kubernetes.aio")

from kubernetes.aio.client import Configuration  # noqa: E402
from kubernetes.aio.client.rest import RESTClientObject  # noqa: E402
