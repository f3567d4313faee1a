"""Validates an edited manifest and lists its changes before it is applied."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.quantity import parse
from pgherd.client.manifests.apply import as_written
from pgherd.client.manifests.line_numbers import documents
from pgherd.client.manifests.validation import validate_object
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.objects import Object
from pgherd.errors import Fault, ManifestError
from pgherd.facts.objects.differences import Difference, compare
from pgherd.fields.paths import shown
from pgherd.ui.manifest_text import with_spelling

MAPS = ("labels", "annotations")
OWN = ("name", "namespace", *MAPS)
_NAMESPACE = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


@dataclass(frozen=True)
class Message:
    """An error or warning in the editor. ``line`` starts at 1. ``stops`` is True for an error, False for a warning."""

    line: int
    text: str
    stops: bool
    instead: str = ""
    """The correct spelling of a misspelt key."""
    corrected: str = ""
    """The whole text with that spelling."""


@dataclass(frozen=True)
class Draft:
    """An edited manifest. ``manifest`` is None if ``text`` is unparsable. ``begun`` is the text before editing."""

    text: str
    manifest: Mapping[str, Any] | None = field(default=None, repr=False)
    messages: tuple[Message, ...] = ()
    begun: str = ""
    unwritten: Mapping[str, object] | None = field(default=None, repr=False)
    """The submitted form, if its fields could not be written into the text."""
    is_yaml: bool = True
    """False if the text is not one YAML mapping, so that it has no fields."""

    @property
    def usable(self) -> bool:
        return self.manifest is not None and not any(message.stops for message in self.messages)

    def with_message(self, path: str, text: str, *, stops: bool = True) -> Draft:
        """Add a message at the line of a field. The text must be one YAML document."""
        message = Message(documents(self.text, "the manifest")[0].line(path), text, stops)
        return replace(self, messages=(message, *self.messages))


def editable(resource: Object) -> str:
    """The manifest as a person would write it: without what the server and its clients add."""
    metadata = {key: value for key, value in as_written(resource)["metadata"].items() if key in OWN}
    manifest = {"apiVersion": resource["apiVersion"], "kind": resource["kind"], "metadata": metadata}
    return dump({**manifest, "spec": resource["spec"]})


def saved_part(manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Return what an edit can change. Labels and annotations are always present, so that a patch names single keys."""
    metadata = as_written(manifest).get("metadata") or {}
    return {"metadata": {key: metadata.get(key) or {} for key in MAPS}, "spec": manifest.get("spec") or {}}


def read(text: str, namespace: str, name: str, config: OperatorConfiguration | None = None) -> Draft:
    """Check it as ``pgherd validate`` does; it has to be the manifest of that cluster (any when ``name`` is empty)."""
    try:
        manifests = documents(text, "the manifest")
    except ManifestError as error:
        messages = [Message(_line(fault.path), str(fault), stops=True) for fault in error.faults]
        return Draft(text, None, tuple(messages), is_yaml=False)
    if len(manifests) != 1 or not isinstance(manifests[0].content, Mapping):
        return Draft(text, None, (Message(1, "write one manifest of the kind postgresql", stops=True),), is_yaml=False)
    document = manifests[0]
    if faults := tuple(_shape_faults(document.content, namespace, name)):
        return Draft(text, None, tuple(Message(document.line(fault.path), str(fault), stops=True) for fault in faults))
    result = validate_object(document, config, created=bool(name))
    messages = []
    for fault in (*result.faults, *result.skipped, *result.warnings):
        corrected = with_spelling(text, fault.path, fault.intended_key) if fault.intended_key else ""
        stops = fault in result.faults
        messages.append(Message(document.line(fault.path), str(fault), stops, fault.intended_key, corrected))
    messages.sort(key=lambda message: (not message.stops, message.line))
    return Draft(text, as_written(document.content), tuple(messages))


def _shape_faults(manifest: Mapping[str, Any], namespace: str, name: str) -> Iterator[Fault]:
    """Check the parts that decide which object is written."""
    metadata = manifest.get("metadata")
    if manifest.get("kind") != "postgresql":
        yield Fault("kind", "must be postgresql")
    if not isinstance(manifest.get("spec"), Mapping):
        yield Fault("spec", "must be a mapping", "write fields such as teamId below it")
    if not isinstance(metadata, Mapping):
        yield Fault("metadata", "must be a mapping", "write name and namespace below it")
        return
    for key in (key for key in MAPS if not isinstance(metadata.get(key) or {}, Mapping)):
        yield Fault(f"metadata.{key}", "must be a mapping", "write each entry as key: value")
    written = metadata.get("namespace") or namespace
    if name and (metadata.get("name"), written) != (name, namespace):
        yield Fault("metadata", f"this page is about {namespace}/{name}")
    elif written and not (isinstance(written, str) and _NAMESPACE.fullmatch(written)):
        fix = "use at most 63 lowercase letters, digits and dashes"
        yield Fault("metadata.namespace", "is not the name of a namespace", fix, shown(written))
    for key in (key for key in as_written(manifest)["metadata"] if name and key not in OWN):
        yield Fault(f"metadata.{key}", "cannot be changed here", "remove it")


def changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> tuple[Difference, ...]:
    """Compare the labels, annotations and specs field by field."""
    return compare("postgresql", saved_part(before), saved_part(after))


def compared(draft: Draft, present: Object) -> Draft:
    """Add a warning if the draft would shrink the current volume. The other changes still apply."""
    size, requested = (_volume_size(manifest) for manifest in (present, draft.manifest or {}))
    if size is None or requested is None or requested >= size:
        return draft
    path = "spec.volume.size"
    text = f"{path}: Kubernetes cannot shrink a volume that has grown to {present['spec']['volume']['size']}; "
    text += "pgherd move copies the data to a smaller one"
    return draft.with_message(path, text, stops=False)


def _volume_size(manifest: Mapping[str, Any]) -> Fraction | None:
    try:
        return parse(str(manifest["spec"]["volume"]["size"]))
    except (KeyError, TypeError, ValueError):
        return None


def _line(path: str) -> int:
    number = path.partition(",")[0].removeprefix("line ")
    return int(number) if number.isdigit() else 1
