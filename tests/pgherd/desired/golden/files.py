"""Reading golden files: one object per file, ``<kind>-<name>.yaml`` in a folder for each example."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).parent

# Replaces every generated password in the golden files.
PASSWORD = "<64 random alphanumerics>"

BEYOND = {
    "a": (),
    "b": tuple(f"PodDisruptionBudget/acid-shop-{name}" for name in ("repl", "pooler", "pooler-repl")),
    "c": (),
}
"""Objects that the Zalando operator does not create, by example, ``Kind/name``."""
JOB_ANNOTATIONS = {"karpenter.sh/do-not-disrupt": "true", "cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}
"""Annotations of a dump's pod that the Zalando operator does not set."""

_INPUTS = ("input.yaml", "configuration.yaml", "environment.yaml")


def load(example: str, file: str) -> Any:
    """Return the content of one file of an example."""
    text = (ROOT / example / file).read_text(encoding="utf-8").replace("<password from B.9>", PASSWORD)
    return yaml.load(text, yaml.CSafeLoader)


def objects(example: str) -> dict[str, dict[str, Any]]:
    """Return all expected objects of an example, by ``Kind/name``."""
    files = sorted((ROOT / example).glob("*.yaml"))
    loaded = [load(example, file.name) for file in files if file.name not in _INPUTS]
    for job in (one for one in loaded if one["kind"] == "CronJob"):
        job["spec"]["jobTemplate"]["spec"]["template"]["metadata"]["annotations"] |= JOB_ANNOTATIONS
    return {identity(manifest): manifest for manifest in loaded}


def identity(manifest: dict[str, Any]) -> str:
    return f"{manifest['kind']}/{manifest['metadata']['name']}"
