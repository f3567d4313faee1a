"""Fixtures that run Helm: the pinned version, else the one on the PATH."""

from __future__ import annotations

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.pgherd.api.scripts import ROOT, program
from tests.support.kube.kubectl import kubectl_path
from tests.support.kube.kubeservers import GO

__all__ = ["kubectl_path"]

CHART = ROOT / "charts/pgherd"


@dataclass(frozen=True)
class Helm:
    """Run ``helm("lint", chart)`` and return all output. ``fails=True`` expects a failure."""

    binary: Path
    home: Path
    kubeconfig: Path | None = None

    def __call__(self, *words: str, fails: bool = False) -> str:
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.home), **GO}
        at = ["--kubeconfig", str(self.kubeconfig)] if self.kubeconfig else []
        done = subprocess.run(
            [str(self.binary), *words, *at], capture_output=True, text=True, timeout=300, env=environment, check=False
        )
        assert bool(done.returncode) == fails, f"helm {' '.join(words)}: {done.stdout}{done.stderr}"
        return done.stderr if fails else done.stdout

    def objects(self, values: dict[str, Any], *words: str) -> list[dict[str, Any]]:
        """Render the chart with these values, as the release ``demo`` of namespace ``operators``."""
        rendered = self("template", "demo", str(CHART), "-n", "operators", *self.given(values), *words)
        return [one for one in yaml.load_all(rendered, yaml.CSafeLoader) if one]

    def given(self, values: dict[str, Any]) -> list[str]:
        """Return the values as command-line arguments."""
        return [word for key, value in values.items() for word in ("--set-json", f"{key}={json.dumps(value)}")]


@pytest.fixture(scope="session")
def helm_path() -> Path:
    """Return the path of Helm. Skip the test, with a hint, if it is missing."""
    return program("helm")


@pytest.fixture(scope="session")
def helm(helm_path: Path, tmp_path_factory: pytest.TempPathFactory) -> Helm:
    """Helm without a cluster."""
    return Helm(helm_path, tmp_path_factory.mktemp("helm"))
