"""The scripts of ``hack/`` as modules, and the programs that they find."""

from __future__ import annotations

import importlib.util
from pathlib import Path
from types import ModuleType

from tests.support.host.tools import unavailable

ROOT = Path(__file__).parents[3]
FOLDERS = ("generators", "checks", "installers")


def script(name: str) -> ModuleType:
    """Import the generator, check or installer of this name."""
    (path,) = (path for folder in FOLDERS for path in (ROOT / "hack" / folder).glob(f"{name}.py"))
    spec = importlib.util.spec_from_file_location(name, path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def program(name: str) -> Path:
    """Return a program of ``hack/installers/programs.json``. Skip the test if it is not available."""
    module = script("programs")
    try:
        there: Path = module.find(name)
    except module.Missing as reason:
        unavailable(str(reason))
    return there
