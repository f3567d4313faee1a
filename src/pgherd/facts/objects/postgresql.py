"""The custom resource as the API server has it; what it means is for the models in ``api/``."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

import msgspec
from msgspec.structs import force_setattr

from pgherd.columns import UNPROCESSED
from pgherd.facts.objects.view import EMPTY, View
from pgherd.fields.stops import Stop, stop_of
from pgjobs.keys import CONTROLLER

SETTLED = ("Running", "SyncFailed")
"""Status values of a cluster that has been fully reconciled at least once."""

ROLLED_OUT = "rolledOutGeneration"
"""Field of the status with the last generation of the manifest that was rolled out completely."""

DATA_VOLUMES = "dataVolumes"
"""Field of the status with the PersistentVolumes on which a member was seen healthy."""


class PostgresqlResource(View, frozen=True, kw_only=True):
    """``acid.zalan.do/v1``. ``spec`` is as the user wrote it; ``status`` may be a bare string in old resources."""

    spec: msgspec.Raw = EMPTY
    status: msgspec.Raw = EMPTY

    def __post_init__(self) -> None:
        force_setattr(self, "spec", self.spec.copy())
        force_setattr(self, "status", self.status.copy())

    @property
    def controller_id(self) -> str:
        """Empty for the operator without an id: absent and empty match (spec lifecycle 1.5)."""
        return self.metadata.annotations.get(CONTROLLER, "")

    @property
    def is_changing(self) -> bool:
        """True if the cluster is being created, or a change of its manifest is being carried out."""
        status = msgspec.json.decode(self.status)
        if not isinstance(status, dict):
            return not status
        handled = status.get("observedGeneration", self.metadata.generation) == self.metadata.generation
        # The summary is also ``Updating`` while members restart for other causes.
        is_rolled_out = status.get(ROLLED_OUT) == self.metadata.generation
        return not handled or not (is_rolled_out or status.get("PostgresClusterStatus", "") in SETTLED)

    @property
    def stop(self) -> Stop:
        """How the manifest stops the cluster, for a cluster that wants no members."""
        spec, name = msgspec.json.decode(self.spec), self.metadata.name
        found = stop_of(name, spec) if isinstance(spec, dict) else None
        return found or Stop("has no members", "raise the operator's max_instances")

    @property
    def has_standby_section(self) -> bool:
        return self._field("standby") is not None

    @property
    def loses_conditions(self) -> bool:
        """True if there is a status without conditions: the API server drops them, as its definition lacks them."""
        status = msgspec.json.decode(self.status)
        return isinstance(status, dict) and status not in ({}, UNPROCESSED) and not status.get("conditions")

    @property
    def data_volumes(self) -> tuple[str, ...]:
        """The value of :data:`DATA_VOLUMES`."""
        status = msgspec.json.decode(self.status)
        return tuple(status.get(DATA_VOLUMES) or ()) if isinstance(status, dict) else ()

    def true_since(self, condition: str) -> datetime | None:
        """Since when a condition of the status is True; None when it is not."""
        return self._since(condition, "True")

    def reconciled_since(self) -> datetime | None:
        """Return the time since which the manifest is fully applied; None if it is not, or if that is unknown."""
        return None if self.is_changing else self._since("Progressing", "False")

    def condition(self, kind: str) -> Mapping[str, Any] | None:
        """The condition of this type as stored in the status; None if there is none."""
        status = msgspec.json.decode(self.status)
        conditions = status.get("conditions") or () if isinstance(status, dict) else ()
        return next((entry for entry in conditions if entry.get("type") == kind), None)

    def _field(self, name: str) -> object:
        spec = msgspec.json.decode(self.spec)
        return spec.get(name) if isinstance(spec, dict) else None

    def _since(self, condition: str, word: str) -> datetime | None:
        entry = self.condition(condition)
        if entry is None or entry.get("status") != word:
            return None
        return datetime.fromisoformat(entry["lastTransitionTime"])


def read_status(resource: PostgresqlResource) -> dict[str, Any]:
    """The status that an operator wrote; the bare word of old versions becomes an object (spec lifecycle 0.2)."""
    value = msgspec.json.decode(resource.status)
    if isinstance(value, str):
        return {"PostgresClusterStatus": value}
    return value if isinstance(value, dict) and value != UNPROCESSED else {}
