"""The programs in ``examples/lost-commit``. Each runs one statement, commits it, and prints the outcome."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

from tests.support.host.tools import require

EXAMPLES = Path(__file__).resolve().parents[3] / "examples/lost-commit"
SQL = (EXAMPLES / "lost_commit.sql").read_bytes()


def build(language: str, folder: Path) -> list[str]:
    """Build the example in ``folder`` and return its command. Skip the test if the toolchain is missing."""
    if language == "python":
        return [sys.executable, str(EXAMPLES / "python/lost_commit.py")]
    tool = {"java": "mvn", "go": "go"}[language]
    require(tool)
    copy = shutil.copytree(EXAMPLES / language, folder / language)
    if language == "go":
        subprocess.run(["go", "build", "-o", "example", "."], cwd=copy, check=True)
        return [str(copy / "example")]
    subprocess.run(["mvn", "-B", "-q", "compile", "dependency:copy-dependencies"], cwd=copy, check=True)
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{copy}/target/classes:{copy}/target/dependency/*", "LostCommit"]
