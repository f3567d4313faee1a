"""The project's version and addresses, the targets of a release, and the programs that its steps run."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import programs

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "charts/pgherd"
OUTPUT = ROOT / "build/release"
ASSETS = OUTPUT / "assets"
"""Files that are attached to the release."""
UV = Path(sys.executable).with_name("uv")


class ReleaseError(Exception):
    """A step cannot run. The message includes the fix."""


def metadata(root: Path = ROOT) -> dict[str, Any]:
    return tomllib.loads((root / "pyproject.toml").read_text())["project"]


def version(root: Path = ROOT) -> str:
    return metadata(root)["version"]


def upstream() -> str:
    """Return the URL of the repository that the sources name."""
    return metadata()["urls"]["Repository"]


def repository() -> str:
    """Return the URL of the repository that publishes, which may be a fork."""
    return os.environ.get("RELEASE_REPOSITORY") or upstream()


def target(variable: str, example: str) -> str:
    """Return the value of a variable that says where to publish."""
    if not os.environ.get(variable):
        raise ReleaseError(f"{variable} is not set. Name the target, such as {example}.")
    return os.environ[variable]


def registry() -> str:
    return target("RELEASE_REGISTRY", "127.0.0.1:5000")


def if_plain_http(*flags: str) -> tuple[str, ...]:
    """Return the flags if the registry has no TLS."""
    return flags if os.environ.get("RELEASE_PLAIN_HTTP") else ()


def run(*command: str | Path, **variables: str) -> None:
    _start(command, env={**os.environ, **variables})


def read(*command: str | Path, **options: Any) -> str:
    return _start(command, stdout=subprocess.PIPE, text=True, **options).stdout.strip()


def _start(command: tuple[str | Path, ...], **options: Any) -> subprocess.CompletedProcess[Any]:
    if not shutil.which(command[0]):
        raise ReleaseError(f"{command[0]} is not on the path. To fix: install it")
    return subprocess.run(command, cwd=ROOT, check=True, **options)


def signer() -> tuple[str, ...]:
    """Return cosign's options: the key in RELEASE_KEY, which contacts only the registry, or the workflow's identity.

    Steps call this before they push, so that a missing key leaves nothing unsigned in the registry.
    """
    key = os.environ.get("RELEASE_KEY")
    if not key and not os.environ.get("ACTIONS_ID_TOKEN_REQUEST_URL"):
        raise ReleaseError("RELEASE_KEY is not set. Outside GitHub Actions, name a key of `cosign generate-key-pair`.")
    return ("--key", key, "--tlog-upload=false") if key else ()


def cosign(action: str, *words: str | Path) -> None:
    plain = () if action == "sign-blob" else if_plain_http("--allow-http-registry")
    run(programs.find("cosign"), action, "--yes", *signer(), *plain, *words)
