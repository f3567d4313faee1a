"""The sources of the released commits."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.support.suite.tiers import refuse_in_quick_tier

RELEASES = ("30bddb0", "01e084f5")
ROOT = Path(__file__).parents[3]


def unpack(commit: str, directory: Path) -> Path:
    """Unpack the source of a commit from Git, and return the directory for ``PYTHONPATH``."""
    refuse_in_quick_tier("the Git history")
    archive = subprocess.run(["git", "archive", commit, "src"], cwd=ROOT, capture_output=True, check=True).stdout
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
    subprocess.run([sys.executable, "-m", "compileall", "-qq", directory], check=True)
    return directory / "src"
