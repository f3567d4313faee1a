"""The command that adds pgherd's optional packages to the environment that it runs in."""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec
from pathlib import Path


def install_command(extra: str, environment: Path = Path(sys.prefix)) -> str:
    """Return the command for an extra. The installers reuse the installed pgherd, so it needs no published release."""
    python = shlex.quote(sys.executable)
    if (environment / "pipx_metadata.json").exists():
        installer = f"pipx runpip {shlex.quote(environment.name)} install"
    elif find_spec("pip"):
        installer = f"{python} -m pip install"
    else:
        installer = f"uv pip install --python {python}"
    return f"{installer} 'pgherd[{extra}]'"
