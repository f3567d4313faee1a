"""The form beside the manifest editor. Pure.

The manifest text is the only state: changed fields are written into it, and the fields are read back from it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import chain

from pgherd.client.views.configuration_table import parameter_cost, short
from pgherd.fields.costs import cost_of
from pgherd.fields.explanation import explain
from pgherd.ui import database_fields
from pgherd.ui.manifest_text import value_at, with_value

FIELD, BEFORE = "field:", "before:"
"""Name prefixes of a field's current value and of its value when the form was rendered."""

PARAMETERS = "spec.postgresql.parameters."
NAMING = {"metadata.name": "Name", "metadata.namespace": "Namespace"}
"""Fields that can be set only on creation."""
GROUPS: Mapping[str, Mapping[str, str]] = {
    "Size": {
        "spec.numberOfInstances": "Members",
        "spec.resources.requests.cpu": "CPU",
        "spec.resources.requests.memory": "Memory",
        "spec.resources.limits.memory": "Memory limit",
        "spec.volume.size": "Volume",
    },
    "PostgreSQL": {
        "spec.postgresql.version": "Version",
        "spec.postgresql.tuning": "Tuning",
        "spec.postgresql.parameters.shared_buffers": "shared_buffers",
        "spec.postgresql.parameters.work_mem": "work_mem",
        "spec.postgresql.parameters.max_connections": "max_connections",
    },
    "Access": {"spec.enableConnectionPooler": "Connection pooler"},
}


@dataclass(frozen=True)
class FormField:
    """One input. ``kind`` is integer, boolean or string. ``default`` comes from the operator's configuration."""

    path: str
    label: str
    value: str
    kind: str
    choices: tuple[str, ...]
    cost: str
    about: str
    default: str


def groups_of(
    text: str, defaults: Mapping[str, tuple[str, str]] | None = None, *, new: bool = False
) -> Mapping[str, list[FormField]]:
    """Return the fields by group, with their values from ``text``.

    ``defaults`` maps operator options to their value and origin. A ``new`` cluster also gets name fields, and shows no
    impact because it has no clients yet.
    """
    naming = [
        FormField(path, label, value_at(text, path.split(".")), "string", (), "cannot be changed later", "", "")
        for path, label in NAMING.items()
    ]
    groups = {group: list(_fields(text, fields, defaults)) for group, fields in GROUPS.items()}
    if not new:
        return groups
    for path, value in database_fields.values(text).items():
        label, about = database_fields.LABELS[path]
        naming.append(FormField(path, label, value, "string", (), "", about, ""))
    return {"Cluster": naming, **{group: [replace(field, cost="") for field in groups[group]] for group in groups}}


def _fields(
    text: str, labels: Mapping[str, str], defaults: Mapping[str, tuple[str, str]] | None
) -> Iterator[FormField]:
    for path, label in labels.items():
        explanation = explain(f"postgresql.{path}", defaults)
        choices = next((rule.removeprefix("one of ").split(", ") for rule in explanation.rules if "one of" in rule), ())
        value = value_at(text, path.split("."))
        yield FormField(
            path=path,
            label=label,
            value="" if (explanation.type, value) == ("boolean", "false") else value,
            kind=explanation.type,
            choices=tuple(choices),
            cost=parameter_cost(path.removeprefix(PARAMETERS)) if path.startswith(PARAMETERS) else short(cost_of(path)),
            about=explanation.description,
            default=explanation.default if defaults and explanation.origin.startswith("option ") else "",
        )


def submitted(form: Mapping[str, object]) -> str:
    """The text of a form that was sent, with the fields that were changed there.

    Raises ManifestError when a field cannot be written into the text.
    """
    text = str(form.get("manifest", "")).replace("\r\n", "\n")
    for path in chain(NAMING, database_fields.LABELS, *GROUPS.values()):
        value, before = (str(form.get(f"{prefix}{path}", "")).strip() for prefix in (FIELD, BEFORE))
        if f"{FIELD}{path}" in form and value != before:
            text = _with_field(text, path, value)
    return text


def _with_field(text: str, path: str, value: str) -> str:
    if path in database_fields.LABELS:
        return database_fields.with_field(text, path, value)
    return with_value(text, path.split("."), _typed(path, value))


def _typed(path: str, value: str) -> object:
    """Convert to the field's type. An invalid value stays a string, so that validation reports it."""
    kind = "string" if path in NAMING else explain(f"postgresql.{path}").type
    if not value:
        # An unset enableConnectionPooler means yes if there is a section connectionPooler.
        return False if kind == "boolean" else None
    if kind == "integer" and value.isdecimal():
        return int(value)
    return value == "true" if kind == "boolean" and value in ("true", "false") else value
