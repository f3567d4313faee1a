"""Searches the raw bytes of a cluster for personal values that a test has planted in another one.

The judge imports nothing of pgherd. Keep each value below 100 bytes and its row short, so that nothing compresses it.
"""

from __future__ import annotations

import contextlib
import json
import secrets
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform


def value(prefix: str = "planted") -> str:
    """Return a word that occurs nowhere else."""
    return f"{prefix}{secrets.token_hex(6)}"


def in_text(name: str, content: str | bytes, values: Iterable[str]) -> list[str]:
    """Return a sentence for each value in the content."""
    raw = content.encode() if isinstance(content, str) else content
    return [f"{name} has {one}" for one in values if one.encode() in raw]


def in_files(paths: Iterable[Path], values: Collection[str]) -> list[str]:
    """Search files, and all files below folders. A running server may delete some meanwhile."""
    found = []
    for file in (file for path in paths for file in _files(path)):
        with contextlib.suppress(FileNotFoundError):
            found += in_text(str(file), file.read_bytes(), values)
    return found


def traces(place: Platform, receiver: Cluster, values: Collection[str], source: Cluster | None = None) -> list[str]:
    """Return where the values are in the receiver's volumes with their WAL and logs, or in the operator's log.

    It also searches the resource, pods, pod logs and events of both clusters. The expected result is an empty list.
    """
    claims = receiver.children("persistentvolumeclaims")
    volumes = [place.volume(pod, template) for template, pod in (name.split("-", 1) for name in claims)]
    assert any(any(volume.rglob("pg_control")) for volume in volumes), f"{receiver.name} has no data to search"
    found = in_files([*volumes, place.operator.log], values)
    for cluster in filter(None, (receiver, source)):
        objects = [cluster.resource, cluster.pods(), place.api.get(f"{cluster.core}/events")]
        found += in_text(f"the status, pods or events of {cluster.name}", json.dumps(objects), values)
        found += in_files([log for log in place.logs if cluster.name in str(log)], values)
    return found


def _files(path: Path) -> Iterator[Path]:
    if not path.is_dir():
        yield path
        return
    with contextlib.suppress(FileNotFoundError):
        for child in path.iterdir():
            if not child.is_symlink() and (child.is_dir() or child.is_file()):
                yield from _files(child)
