"""The real kubectl 1.34, as an independent client."""

from __future__ import annotations

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.pgherd.api.scripts import program


@pytest.fixture(scope="session")
def kubectl_path() -> Path:
    """Return the path of kubectl. Skip the test if it is neither installed nor downloadable."""
    return program("kubectl")


@dataclass(frozen=True)
class Kubectl:
    """Runs ``kubectl("get", "pods")`` and returns all output. ``stdin=`` is its input. ``fails=True`` expects an
    error.
    """

    binary: Path
    kubeconfig: Path
    home: Path
    namespace: str = "default"

    def __call__(self, *words: str, stdin: str = "", fails: bool = False) -> str:
        done = subprocess.run(
            self.command(*words), input=stdin, capture_output=True, text=True, timeout=300, env=self.environment
        )
        assert bool(done.returncode) == fails, f"kubectl {' '.join(words)}: {done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def command(self, *words: str) -> list[str]:
        return [str(self.binary), "--kubeconfig", str(self.kubeconfig), "-n", self.namespace, *words]

    @property
    def environment(self) -> dict[str, str]:
        """Return an environment without the user's settings, with a separate home for the discovery cache."""
        return {"HOME": str(self.home), "PATH": os.environ["PATH"]}
