"""Names the edited fields in the conditions whose problem began with a change of the manifest.

Kubernetes and PostgreSQL explain a failure in their own terms, such as "Insufficient cpu". Instead of translating
those, the status keeps a digest of each field as it was last rolled out. So a new field needs no entry here.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from hashlib import blake2b
from typing import Any

import msgspec

from pgherd.api.base import ApiModel
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.conditions.problems import meaning_of
from pgherd.facts.objects.view import fields
from pgherd.plan.status.facts import StatusFacts

LAST_CHANGE = "lastChange"
AFTERMATH = timedelta(minutes=5)
"""Time after a rollout in which a new problem still names its fields. A probe or an upload fails only later."""
LISTED = 8

_EDITED = "; the last change edited "


class LastChange(msgspec.Struct, frozen=True):
    """``status.lastChange``. ``completed`` is empty during the rollout, and ``digests`` are then of the one before."""

    fields: list[str] = []
    began: str = ""
    completed: str = ""
    digests: str = ""

    def covers(self, time: str) -> bool:
        """True if a problem that began at this time may follow from the change."""
        if not self.fields or time < self.began:
            return False
        return not self.completed or datetime.fromisoformat(time) <= datetime.fromisoformat(self.completed) + AFTERMATH


def last_change(facts: StatusFacts, now: str, *, is_rolled_out: bool) -> LastChange:
    """Return the record after this pass. The first rollout that the operator sees edits no fields."""
    stored = msgspec.convert(facts.previous.get(LAST_CHANGE) or {}, LastChange)
    resource, manifest = facts.observed.resource, facts.observed.manifest
    if resource is None or not isinstance(manifest, Postgresql) or (stored.digests and not facts.pending):
        return stored
    current = set(_digests(manifest.spec, fields(resource.spec)))
    digests = " ".join(sorted(current)) if is_rolled_out else stored.digests
    edited = sorted({f"spec.{one.partition('=')[0]}" for one in current ^ set(stored.digests.split())})
    if not stored.digests or not edited:
        return LastChange(digests=digests)
    began = stored.began if stored.began and not stored.completed else now
    return LastChange(edited, began, now if is_rolled_out else "", digests)


def with_edited_fields(condition: dict[str, Any], change: LastChange) -> dict[str, Any]:
    """Return the condition with the edited fields at the end of its message, unless it names them all."""
    if not meaning_of(condition).names_edits:
        return condition
    # Some conditions repeat their stored message.
    message = condition["message"].partition(_EDITED)[0]
    if change.covers(condition["lastTransitionTime"]) and not all(field in message for field in change.fields):
        more = f" and {len(change.fields) - LISTED} more" if len(change.fields) > LISTED else ""
        message += f"{_EDITED}{', '.join(change.fields[:LISTED])}{more}"
    return {**condition, "message": message}


def _digests(section: ApiModel, written: Mapping[str, Any], above: str = "") -> Iterator[str]:
    """Yield ``PATH=DIGEST`` for each written field. A list or a map is one field, so the schema bounds their number."""
    for name, field in type(section).model_fields.items():
        key, parsed = field.alias or name, getattr(section, name)
        value = written.get(key)
        if isinstance(parsed, ApiModel) and value:
            yield from _digests(parsed, value, f"{above}{key}.")
        elif value is not None:
            # Two bytes show an edit, and are too few to identify a password in spec.env.
            yield f"{above}{key}={blake2b(msgspec.json.encode(value, order='sorted'), digest_size=2).hexdigest()}"
