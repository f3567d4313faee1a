"""Validates an edited manifest and lists its changes before it is applied."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

from pgherd.api.quantity import parse
from pgherd.client.manifests.apply import as_written
from pgherd.client.manifests.line_numbers import documents
from pgherd.client.manifests.validation import validate_object
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.objects import Object
from pgherd.errors import ManifestError
from pgherd.facts.objects.differences import Difference, compare
from pgherd.facts.redaction import LAST_APPLIED

OWN = ("name", "namespace", "labels", "annotations")


@dataclass(frozen=True)
class Message:
    """An error or warning in the editor. ``line`` starts at 1. ``stops`` is True for an error, False for a warning."""

    line: int
    text: str
    stops: bool
    instead: str = ""
    """The correct spelling of the key in that line, if it is misspelt."""


@dataclass(frozen=True)
class Draft:
    """An edited manifest. ``manifest`` is None if ``text`` is unparsable. ``begun`` is the text before editing."""

    text: str
    manifest: Mapping[str, Any] | None = field(default=None, repr=False)
    messages: tuple[Message, ...] = ()
    begun: str = ""

    @property
    def usable(self) -> bool:
        return self.manifest is not None and not any(message.stops for message in self.messages)


def editable(resource: Object) -> str:
    """The manifest as a person would write it: without what the server and its clients add."""
    metadata = {key: value for key, value in resource["metadata"].items() if key in OWN}
    annotations = {key: value for key, value in (metadata.get("annotations") or {}).items() if key != LAST_APPLIED}
    metadata = {**metadata, "annotations": annotations} if annotations else _without(metadata, "annotations")
    manifest = {"apiVersion": resource["apiVersion"], "kind": resource["kind"], "metadata": metadata}
    return dump({**manifest, "spec": resource["spec"]})


def read(text: str, namespace: str, name: str) -> Draft:
    """Check it as ``pgherd validate`` does; it has to be the manifest of that cluster (any when ``name`` is empty)."""
    try:
        manifests = documents(text, "the manifest")
    except ManifestError as error:
        return Draft(text, None, tuple(Message(_line(fault.path), str(fault), stops=True) for fault in error.faults))
    if len(manifests) != 1 or not isinstance(manifests[0].content, Mapping):
        return Draft(text, None, (Message(1, "write one manifest of the kind postgresql", stops=True),))
    document = manifests[0]
    result = validate_object(document)
    messages = [
        Message(document.line(fault.path), str(fault), stops=True, instead=fault.intended_key)
        for fault in result.faults
    ]
    messages += [
        Message(document.line(fault.path), str(fault), stops=False, instead=fault.intended_key)
        for fault in (*result.skipped, *result.warnings)
    ]
    metadata = document.content.get("metadata") or {}
    if document.content.get("kind") != "postgresql":
        messages.append(Message(document.line("kind"), "kind: must be postgresql", stops=True))
    elif name and (metadata.get("name"), metadata.get("namespace", namespace)) != (name, namespace):
        messages.append(Message(document.line("metadata"), f"this page is about {namespace}/{name}", stops=True))
    return Draft(
        text,
        as_written(document.content),
        tuple(sorted(messages, key=lambda message: (not message.stops, message.line))),
    )


def changes(before: Object | None, manifest: Mapping[str, Any]) -> tuple[Difference, ...]:
    """Compare the two specs field by field."""
    previous = {"spec": before["spec"] if before else {}}
    return compare("postgresql", previous, {"spec": manifest.get("spec") or {}})


def compared(draft: Draft, present: Object) -> Draft:
    """Add a warning if the draft would shrink the current volume. The other changes still apply."""
    size, requested = (_volume_size(manifest) for manifest in (present, draft.manifest or {}))
    if size is None or requested is None or requested >= size:
        return draft
    path = "spec.volume.size"
    text = f"{path}: Kubernetes cannot shrink a volume that has grown to {present['spec']['volume']['size']}; "
    text += "pgherd move copies the data to a smaller one"
    message = Message(documents(draft.text, "the manifest")[0].line(path), text, stops=False)
    return replace(draft, messages=(message, *draft.messages))


def _volume_size(manifest: Mapping[str, Any]) -> Fraction | None:
    try:
        return parse(str(manifest["spec"]["volume"]["size"]))
    except (KeyError, TypeError, ValueError):
        return None


def _line(path: str) -> int:
    number = path.partition(",")[0].removeprefix("line ")
    return int(number) if number.isdigit() else 1


def _without(mapping: Mapping[str, Any], key: str) -> dict[str, Any]:
    return {name: value for name, value in mapping.items() if name != key}
