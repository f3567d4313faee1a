"""Binaries of Kubernetes, etcd and CoreDNS: those in ``KUBERNETES_BIN``, or the pinned builds of conda-forge."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

from layout import CHECKOUT, Unable

NAMES = ("kubelet", "kube-proxy", "kube-scheduler", "kube-controller-manager", "kube-apiserver", "etcd", "coredns")


def find() -> Path:
    """Return the directory with all binaries. Raises Unable if one is missing."""
    named = os.environ.get("KUBERNETES_BIN")
    alternative = f"Set KUBERNETES_BIN to a directory with {', '.join(NAMES)}."
    directory = Path(named).resolve() if named else download("kube-apiserver", alternative)
    if missing := absent(directory):
        raise Unable(f"{f'KUBERNETES_BIN={named}' if named else directory} has no {', '.join(missing)}.")
    return directory


def absent(directory: Path) -> list[str]:
    """Return the names of the binaries that the directory lacks."""
    return [name for name in NAMES if not os.access(directory / name, os.X_OK)]


def download(name: str, alternative: str) -> Path:
    """Fetch a program unless it is cached, and return its directory. Unlike the rest, this needs ``.venv``."""
    print(f"kubernetes: fetching {name}, unless it is cached", flush=True)
    try:
        subprocess.run(["hack/environment.sh", "runtime"], cwd=CHECKOUT, check=True)
        path = subprocess.check_output(
            [".venv/bin/python", "hack/installers/programs.py", name], cwd=CHECKOUT, text=True
        )
    except subprocess.CalledProcessError:
        raise Unable(f"The download of {name} failed. {alternative}") from None
    return Path(path.strip()).parent
