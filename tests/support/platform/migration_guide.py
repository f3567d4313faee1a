"""Runs the blocks of ``docs/zalando/migrate.md`` as a reader does, with the placeholders replaced."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.pgherd.api.scripts import ROOT, program
from tests.support.kube.kubeservers import GO

PAGE = ROOT / "docs/zalando/migrate.md"


def block(text: str) -> str:
    """Return the only block that contains this text."""
    blocks = re.findall(r"^```\w+\n(.*?)^```", PAGE.read_text(encoding="utf-8"), re.DOTALL | re.MULTILINE)
    (found,) = (one for one in blocks if text in one)
    return str(found)


@dataclass(frozen=True)
class Guide:
    """A shell in ``folder``. ``words`` maps the page's placeholders to their values."""

    folder: Path
    kubeconfig: Path
    helm: Path
    words: Mapping[str, str]

    def follow(self, text: str) -> str:
        """Run the block that contains this text, and return all that it prints."""
        return self.run(block(text))

    def run(self, script: str) -> str:
        """Run commands, and fail if one does."""
        for word, value in {"charts/pgherd": str(ROOT / "charts/pgherd"), **self.words}.items():
            script = script.replace(word, value)
        folders = (self.helm.parent, program("kubectl").parent, Path(sys.executable).parent, os.environ["PATH"])
        environment = {"PATH": os.pathsep.join(map(str, folders)), "HOME": str(self.folder), "COLUMNS": "240", **GO}
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", script],
            cwd=self.folder,
            env=environment | {"KUBECONFIG": str(self.kubeconfig)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=900,
            check=False,
        )
        assert done.returncode == 0, f"{script}\n{done.stdout}"
        return done.stdout
