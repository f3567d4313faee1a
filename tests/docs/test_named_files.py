"""Files that comments and docstrings name exist."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
SOURCE = ROOT / "src"
FILE = re.compile(r"(?<![\w/.])((?:[\w-]+/)*[a-z_]+\.py)\b")


MADE = {"inplace_upgrade.py"}
"""Written into the pod when it starts."""


def named_files(path: Path) -> set[str]:
    return {name for name in FILE.findall(path.read_text()) if Path(name).name not in MADE}


def test_named_files_exist() -> None:
    """A name is looked for beside the file that names it, in its top package, and from the root of the repository."""
    missing = []
    for path in SOURCE.rglob("*.py"):
        folders = (path.parent, SOURCE / path.relative_to(SOURCE).parts[0], ROOT)
        names = named_files(path)
        missing += [
            f"{path.relative_to(ROOT)}: {name}" for name in names if not any((f / name).exists() for f in folders)
        ]
    assert not missing
