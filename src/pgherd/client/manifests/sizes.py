"""Size limits of Kubernetes and Linux. Pure.

Sizes are checked first, because the other checks take time for each role in the manifest.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import accumulate
from typing import Any

import msgspec

from pgherd.errors import Fault

OBJECT = 1_572_864
"""Bytes of JSON that etcd stores per object: 1.5 MiB."""
DATA = 1_048_576
"""Bytes of all values of a Secret or a ConfigMap: 1 MiB."""
ANNOTATIONS = 262_144
"""Bytes of all annotations of an object: 256 KiB."""
VARIABLE = 131_072
"""Bytes of an environment variable with its name on Linux: 128 KiB. The Patroni configuration is one."""

# Both patterns begin with a literal, which makes the search of a large file many times faster.
_SEPARATOR = re.compile(r"---(?<![^\n]---)(?=\s)")
_LIST = re.compile(r"kind(?<!\wkind)[\"']?\s*:\s*[\"']?\w*List\b")
_COMMENT = re.compile(r"(?:^|\s)#.*")
_LINE = re.compile(r".+")


def text_fault(text: str) -> Fault | None:
    """Report the first document that is certainly too large, without parsing it.

    Indentation and comments do not count. A ``List`` may hold any number of objects.
    """
    if len(text) <= OBJECT:
        return None
    line = 1
    for document in _SEPARATOR.split(text):
        if len(document) > OBJECT and _exceeds_object(document) and not _LIST.search(document):
            fault = _too_large(f"line {line}", len(document), "an object", OBJECT)
            return fault if "apiVersion" in document else replace(fault, fix="it has no apiVersion; pass a manifest")
        line += document.count("\n")
    return None


def _exceeds_object(document: str) -> bool:
    """Read only as many lines as the answer needs."""
    sizes = (len("".join(_COMMENT.sub("", line[0]).split())) for line in _LINE.finditer(document))
    return any(total > OBJECT for total in accumulate(sizes))


def object_faults(obj: Mapping[str, Any]) -> Iterator[Fault]:
    """Errors for an object that exceeds the API server's size limits."""
    if (size := len(msgspec.json.encode(obj))) > OBJECT:
        yield _too_large("", size, "an object", OBJECT)
    metadata = obj.get("metadata")
    annotations = metadata.get("annotations") if isinstance(metadata, Mapping) else None
    if isinstance(annotations, Mapping) and (size := _bytes(annotations)) > ANNOTATIONS:
        yield _too_large("metadata.annotations", size, "all annotations of an object", ANNOTATIONS)
    data = obj.get("data")
    if obj.get("kind") == "ConfigMap" and isinstance(data, Mapping) and (size := _bytes(data)) > DATA:
        yield _too_large("data", size, "the data of a ConfigMap", DATA)


def child_faults(manifest: Mapping[str, Any]) -> Iterator[Fault]:
    """Errors for a generated object that exceeds the limits of the API server or the kernel."""
    child = f"{manifest['kind']} {manifest['metadata']['name']}"
    size = _bytes(manifest["metadata"].get("annotations") or {})
    if size > ANNOTATIONS:
        yield _too_large(child, size, "all annotations of an object", ANNOTATIONS)
    if manifest["kind"] != "StatefulSet":
        return
    for container in manifest["spec"]["template"]["spec"]["containers"]:
        for variable in container.get("env") or ():
            size = len(f"{variable['name']}={variable.get('value') or ''}".encode("utf-8", "replace"))
            if size >= VARIABLE:
                subject = f"{child}: variable {variable['name']} of container {container['name']}"
                yield _too_large(subject, size, "a variable", VARIABLE)


def _bytes(texts: Mapping[str, Any]) -> int:
    return sum(
        len(str(key).encode("utf-8", "replace")) + len(str(value).encode("utf-8", "replace"))
        for key, value in texts.items()
    )


def _too_large(path: str, size: int, what: str, limit: int) -> Fault:
    problem = f"is too large: {size / 1024:.0f} KiB, and {what} may have {limit // 1024} KiB"
    return Fault(path, problem, "move parts of it to other objects")
