"""The form beside the manifest editor. Pure.

The manifest text is the only state: changed fields are written into it, and the fields are read back from it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import chain

from pgherd.client.manifests.new_manifest import PREPARED, extension_names, owner_login, password_from
from pgherd.client.views.configuration_table import parameter_cost, short
from pgherd.fields.costs import cost_of
from pgherd.fields.explanation import explain
from pgherd.ui.manifest_text import first_key, items_at, value_at, with_key, with_value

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

DATABASE = "spec.preparedDatabases"
EXTENSIONS = "spec.databaseOptions.extensions"
LOCALE = "spec.databaseOptions.locale"
PASSWORD = "spec.userOptions.passwordFrom"
DATABASE_LABELS = {
    DATABASE: ("Database", "The application's database. It gets an owner, a writer and a reader, each with a Secret."),
    EXTENSIONS: ("Extensions", "Extensions of that database, such as vector, pg_trgm."),
    LOCALE: ("Locale", "Locale of that database, such as C. It cannot be changed later."),
    PASSWORD: ("Password Secret", "Your Secret with the owner's password, as SECRET or SECRET/KEY."),
}
"""The label and description of each field for a new cluster's database, the first of ``spec.preparedDatabases``."""
_DATABASES = DATABASE.split(".")


@dataclass(frozen=True)
class FormField:
    """One input. ``kind`` is integer, boolean or string. ``default`` comes from the operator's configuration.

    ``before`` is the value that the text has. If ``value`` differs, the next submission writes it into the text.
    """

    path: str
    label: str
    value: str
    kind: str
    choices: tuple[str, ...]
    cost: str
    about: str
    default: str
    before: str = ""


def groups_of(
    text: str,
    defaults: Mapping[str, tuple[str, str]] | None = None,
    *,
    new: bool = False,
    unwritten: Mapping[str, object] | None = None,
) -> Mapping[str, list[FormField]]:
    """Return the fields by group, with their values from ``text``.

    ``defaults`` maps operator options to their value and origin. A ``new`` cluster also gets name fields, and shows no
    impact because it has no clients yet. ``unwritten`` is a submitted form whose fields could not be written into the
    text. They keep their values.
    """

    def shown(field: FormField) -> FormField:
        value, before = (str((unwritten or {}).get(f"{kind}{field.path}", field.value)) for kind in (FIELD, BEFORE))
        # A select must be able to show a value that the text has, also an invalid one.
        choices = tuple(dict.fromkeys(filter(None, (*field.choices, value)))) if field.choices else ()
        return replace(field, value=value, before=before, choices=choices)

    return {group: [shown(field) for field in fields] for group, fields in _groups(text, defaults, new=new).items()}


def _groups(text: str, defaults: Mapping[str, tuple[str, str]] | None, *, new: bool) -> dict[str, list[FormField]]:
    naming = [
        FormField(path, label, value_at(text, path.split(".")), "string", (), "cannot be changed later", "", "")
        for path, label in NAMING.items()
    ]
    groups = {group: list(_fields(text, fields, defaults)) for group, fields in GROUPS.items()}
    if not new:
        return groups
    for path, value in database_values(text).items():
        label, about = DATABASE_LABELS[path]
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
            choices=("true",) if explanation.type == "boolean" else tuple(choices),
            cost=parameter_cost(path.removeprefix(PARAMETERS)) if path.startswith(PARAMETERS) else short(cost_of(path)),
            about=explanation.description,
            default=explanation.default if defaults and explanation.origin.startswith("option ") else "",
        )


def submitted(form: Mapping[str, object]) -> str:
    """The text of a form that was sent, with the fields that were changed there.

    Raises ManifestError when a field cannot be written into the text.
    """
    text = str(form.get("manifest", "")).replace("\r\n", "\n")
    for path in chain(NAMING, DATABASE_LABELS, *GROUPS.values()):
        value, before = (str(form.get(f"{prefix}{path}", "")).strip() for prefix in (FIELD, BEFORE))
        if f"{FIELD}{path}" in form and value != before:
            text = _with_field(text, path, value)
    return text


def _with_field(text: str, path: str, value: str) -> str:
    if path in DATABASE_LABELS:
        return _with_database_field(text, path, value)
    return with_value(text, path.split("."), _typed(path, value))


def _typed(path: str, value: str) -> object:
    """Convert to the field's type. An invalid value stays a string, so that validation reports it."""
    kind = "string" if path in NAMING else explain(f"postgresql.{path}").type
    if not value:
        # An unset enableConnectionPooler means yes if there is a section connectionPooler.
        return False if kind == "boolean" else None
    if kind == "integer" and value.isdecimal() and len(value) < 20:
        return int(value)
    return value == "true" if kind == "boolean" and value in ("true", "false") else value


def database_values(text: str) -> dict[str, str]:
    """Return the value of each field."""
    database = first_key(text, _DATABASES)
    source = (value_at(text, [*_keys(PASSWORD, database), part]) for part in ("name", "key"))
    return {
        DATABASE: database,
        EXTENSIONS: ", ".join(items_at(text, _keys(EXTENSIONS, database))),
        LOCALE: value_at(text, _keys(LOCALE, database)),
        PASSWORD: "/".join(filter(None, source)).removesuffix("/password"),
    }


def _with_database_field(text: str, field: str, value: str) -> str:
    """Write one field into the text. Raises ManifestError if it has no place there."""
    if field == DATABASE and not value:
        return text
    if not first_key(text, _DATABASES):
        text = with_value(text, [*_DATABASES, "app"], PREPARED)
    database = first_key(text, _DATABASES)
    if field == DATABASE:
        return _renamed(text, database, value)
    written = {EXTENSIONS: extension_names(value), LOCALE: value, PASSWORD: password_from(value)}[field]
    return with_value(text, _keys(field, database), written if value else None)


def _renamed(text: str, old: str, new: str) -> str:
    text = with_key(text, [*_DATABASES, old], new)
    text = with_key(text, ["spec", "databaseOptions", old], new)
    return with_key(text, ["spec", "userOptions", owner_login(old)], owner_login(new))


def _keys(field: str, database: str) -> list[str]:
    *section, option = field.split(".")
    return [*section, owner_login(database) if field == PASSWORD else database, option]
