"""Refuses any Patroni but the one that the patches were reviewed against.

The patches depend on its private code, which also changes in a bugfix release. With another version, a patch may crash,
or silently stop protecting the data.
"""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec

from pgherd_instance.system.errors import InstanceError

REVIEWED = "4.1.6"
"""``pyproject.toml`` pins the same version. The database image does not have that metadata."""


def require() -> None:
    """Raise InstanceError, with the fix, unless this interpreter imports the reviewed version."""
    if found := problem():
        raise InstanceError(f"Patroni: {found}. To fix: {fix()}")


def problem() -> str:
    """Return how the Patroni that this interpreter imports differs from the reviewed one, or ''."""
    try:
        from patroni.version import __version__ as installed
    except ImportError:
        installed = "none"
    return "" if installed == REVIEWED else f"pgherd needs exactly {REVIEWED}, but {installed} is installed"


def fix() -> str:
    """Return the command that installs the reviewed version. An environment that uv has created has no pip."""
    python = shlex.quote(sys.executable)
    install = f"{python} -m pip install" if find_spec("pip") else f"uv pip install --python {python}"
    return f"{install} patroni=={REVIEWED}"
