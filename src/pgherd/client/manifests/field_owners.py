"""Takes over fields that another tool applied. Pure.

Server-side apply removes a field only if the same manager applied it before. So a superuser added by ``kubectl apply``
would survive its removal from the file. pgherd therefore first takes over the entries of tools that apply whole
manifests (Kubernetes documentation, "Upgrading from client-side apply to server-side apply").

Fields from single edits (``kubectl edit``, ``pgherd set``) keep their manager, because they were never in a file.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from copy import deepcopy
from dataclasses import dataclass
from itertools import takewhile
from typing import Any

from pgherd.facts.redaction import LAST_APPLIED
from pgherd.fields.paths import path_of

Entry = Mapping[str, Any]
Path = tuple[str, ...]
"""Elements as ``fieldsV1`` writes them: ``f:name``, ``k:{"name":"x"}``, ``v:"x"``."""

CONSOLE = "pgherd-console"
"""Manager of clusters created in the console."""
CONSOLE_EDIT = "pgherd-console-edit"
"""Manager of later edits there. They were never in a file, so an apply must not take them over."""
BY_HAND = frozenset(
    {
        CONSOLE,
        "kubectl-client-side-apply",
        "kubectl",
        "kubectl-last-applied",
        "kubectl-create",
        "kubectl-replace",
        "before-first-apply",
    }
)
"""Managers of whole manifests that a user applies. ``kubectl`` is ``kubectl apply --server-side``."""

SYNCHRONIZERS: Mapping[str, str] = {
    "argocd-controller": "Argo CD",
    "argocd-application-controller": "Argo CD",
    "kustomize-controller": "Flux",
    "helm-controller": "Flux",
    "helm": "Helm",
    "Terraform": "Terraform",
    "HashiCorp": "Terraform",
    "pulumi-kubernetes": "Pulumi",
}
"""Tools that repeatedly apply manifests from another source. Unlisted ones are recognised by the Apply operation."""

OPERATOR = "pgherd"

ANNOTATION: Path = ("f:metadata", "f:annotations", f"f:{LAST_APPLIED}")
"""kubectl's annotation. Users never write it, so a manifest without it does not remove it."""


@dataclass(frozen=True)
class Owners:
    """The ``managedFields`` of an object. ``manager`` is ours."""

    entries: tuple[Entry, ...]
    manager: str

    @classmethod
    def of(cls, obj: Mapping[str, Any], manager: str) -> Owners:
        """Read the field owners of an object from the API server."""
        return cls(tuple(obj["metadata"].get("managedFields") or ()), manager)

    def left_behind(self, after: Mapping[str, Any]) -> frozenset[Path]:
        """Fields of previous manifests that remain in ``after``, our apply's result, as we never owned them."""
        previous = [entry for entry in self.entries if self._is_previous(entry)]
        names = {_name(entry) for entry in previous}
        applied = Owners.of(after, self.manager).entries
        kept = _all_paths(entry for entry in applied if _name(entry) not in names) | {ANNOTATION}
        above = {path[:length] for path in kept for length in range(1, len(path) + 1)}
        return frozenset(_highest(path, above) for path in _all_paths(previous) if path not in above)

    def overwritten(self, after: Mapping[str, Any], removed: frozenset[Path]) -> frozenset[Path]:
        """Fields that our apply takes from single edits and from synchronizing programs."""
        kept = {_name(entry): paths(entry) for entry in Owners.of(after, self.manager).entries}
        lost = frozenset[Path]().union(
            *(
                paths(entry) - kept.get(_name(entry), frozenset())
                for entry in self.entries
                if not _is_by_hand(entry) and not self._is_ours(entry)
            )
        )
        return lost | {path for path in removed if self.is_synchronized(path)}

    def single_edits(self) -> frozenset[Path]:
        """Fields that were set outside any manifest, without the sections that contain them."""
        edits = (entry for entry in self.entries if not self._is_previous(entry) and not self._is_ours(entry))
        owned = _all_paths(edits)
        return owned - {path[:length] for path in owned for length in range(len(path))}

    def is_synchronized(self, path: Path) -> bool:
        """True if a synchronizing tool owns this field or one below it."""
        return bool(self.synchronizers(frozenset({path})))

    def synchronizers(self, changed: frozenset[Path]) -> str:
        """Names of the synchronizing programs that have one of these fields."""
        names = [
            _program(entry)
            for entry in self.entries
            if self._is_synchronized(entry) and any(path[: len(one)] == one for path in paths(entry) for one in changed)
        ]
        return ", ".join(dict.fromkeys(names))

    def previous(self, *, synchronized: bool) -> list[dict[str, Any]]:
        """The ``managedFields`` after taking over manually applied manifests. Empty if there are none.

        With ``synchronized``, the entries of synchronizing tools are taken over too.
        """
        theirs = [entry for entry in self.entries if _is_by_hand(entry) or (synchronized and self._is_previous(entry))]
        if not theirs:
            return []
        ours = [entry for entry in self.entries if self._is_ours(entry)]
        fields = _nested(_all_paths([*ours, *theirs]))
        merged = {**(ours or theirs)[0], "manager": self.manager, "operation": "Apply", "fieldsV1": fields}
        return [merged, *(dict(entry) for entry in self.entries if entry not in ours and entry not in theirs)]

    def _is_ours(self, entry: Entry) -> bool:
        return _name(entry) == (self.manager, "Apply", "")

    def _is_previous(self, entry: Entry) -> bool:
        return _is_by_hand(entry) or self._is_synchronized(entry)

    def _is_synchronized(self, entry: Entry) -> bool:
        if entry.get("subresource") or entry["manager"] in (self.manager, OPERATOR) or _is_by_hand(entry):
            return False
        return entry["operation"] == "Apply" or entry["manager"] in SYNCHRONIZERS


def without(obj: Mapping[str, Any], gone: Iterable[Path]) -> dict[str, Any]:
    """The object without these fields."""
    result: dict[str, Any] = deepcopy(dict(obj))
    for path in gone:
        value: Any = result
        for element in path[:-1]:
            value = _child(value, element)
        if isinstance(value, dict):
            value.pop(path[-1][2:], None)
        elif isinstance(value, list) and (item := _child(value, path[-1])) is not None:
            value.remove(item)
    return result


def paths(entry: Entry) -> frozenset[Path]:
    """Everything that an entry owns."""
    found: set[Path] = set()

    def collect(below: Mapping[str, Any], path: Path) -> None:
        for element, inner in below.items():
            if element == ".":
                found.add(path)
            elif inner:
                collect(inner, (*path, element))
            else:
                found.add((*path, element))

    collect(entry.get("fieldsV1") or {}, ())
    return frozenset(found)


def patched(patch: Mapping[str, Any], above: Path = ()) -> frozenset[Path]:
    """The fields that a merge patch sets or removes."""
    inner = (((*above, f"f:{key}"), value) for key, value in patch.items())
    return frozenset[Path]().union(*(patched(one, path) if isinstance(one, Mapping) else {path} for path, one in inner))


def dotted(path: Path) -> str:
    """The path as in YAML, up to the first list."""
    names = takewhile(lambda element: element[0] == "f", path)
    return path_of(tuple(element[2:] for element in names))


def _all_paths(entries: Iterable[Entry]) -> frozenset[Path]:
    return frozenset[Path]().union(*(paths(entry) for entry in entries))


def _name(entry: Entry) -> tuple[str, str, str]:
    return entry["manager"], entry["operation"], entry.get("subresource") or ""


def _is_by_hand(entry: Entry) -> bool:
    return entry["manager"] in BY_HAND and not entry.get("subresource")


def _program(entry: Entry) -> str:
    known = SYNCHRONIZERS.get(entry["manager"])
    return f"{known} ({entry['manager']})" if known else str(entry["manager"])


def _highest(path: Path, above: set[Path]) -> Path:
    """Widen a removal to the parent sections that it empties. Top-level sections are kept."""
    while len(path) > 2 and path[:-1] not in above:
        path = path[:-1]
    return path


def _child(value: Any, element: str) -> Any:
    """The part of a value that an element names; None if it has none."""
    kind, name = element[0], element[2:]
    if kind == "f":
        return value.get(name) if isinstance(value, dict) else None
    if not isinstance(value, list):
        return None
    desired = json.loads(name)
    if kind == "v":
        return desired if desired in value else None
    return next((item for item in value if all(item.get(key) == part for key, part in desired.items())), None)


def _nested(owned: Iterable[Path]) -> dict[str, Any]:
    """Convert paths to the ``fieldsV1`` notation."""
    root: dict[str, Any] = {}
    for path in sorted(owned):
        node = root
        for element in path:
            node = node.setdefault(element, {})
    for path in owned:
        node = root
        for element in path:
            node = node[element]
        if node:
            node["."] = {}
    return root
