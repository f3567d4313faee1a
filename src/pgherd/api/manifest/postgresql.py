"""The ``postgresql`` resource and its parser, which reports all errors at once.

Two layers can refuse a manifest (spec api 2.3). The API server refuses what the schema does not allow, and nothing is
stored. What only decoding notices (a window that ends before it starts, a malformed volume source, the name of a clone
source) is stored, and the operator reports it in a condition. :func:`schema_faults` checks the first layer,
:func:`parse_postgresql` raises for both.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from pydantic import Field, ValidationError, field_validator

from pgherd.api.base import ApiModel
from pgherd.api.faults import DECODING, faults_of
from pgherd.api.identity import subject_of, type_faults
from pgherd.api.manifest.metadata import ObjectMetadata
from pgherd.api.manifest.removed import translated
from pgherd.api.manifest.spec import PostgresqlSpec
from pgherd.errors import Fault, ManifestError

KIND = "postgresql"

_STANDBY_VARIABLE = re.compile(r"STANDBY_WALE_(S3|GS|GSC|SWIFT)_PREFIX")


class Postgresql(ApiModel):
    """A cluster's desired state (``spec``) and last reported state (``status``)."""

    metadata: ObjectMetadata
    """Standard object metadata."""
    spec: PostgresqlSpec
    """Desired state of the cluster."""
    status: dict[str, Any] = Field(default_factory=dict)
    """Written by the operator only, kept as it is; the form of old versions, a bare word, becomes
    ``{"PostgresClusterStatus": word}``.
    """

    @field_validator("status", mode="before")
    @classmethod
    def _old_status(cls, value: Any) -> Any:
        if isinstance(value, str):
            return {"PostgresClusterStatus": value}
        return value if isinstance(value, dict) else {}

    @property
    def key(self) -> str:
        """``namespace/name``, or the name alone when the manifest names no namespace."""
        return f"{self.metadata.namespace}/{self.metadata.name}" if self.metadata.namespace else self.metadata.name

    @property
    def name(self) -> str:
        """Name of the cluster."""
        return self.metadata.name

    @property
    def is_standby(self) -> bool:
        """True if it follows another cluster: by its section, or by one of Spilo's variables (spec objects 4.4.3)."""
        if self.spec.standby is not None:
            return True
        return any(
            _STANDBY_VARIABLE.fullmatch(variable.get("name", "")) and variable.get("value")
            for variable in self.spec.env or ()
        )

    @property
    def state(self) -> str:
        """``PostgresClusterStatus``, empty when never handled (spec api 2.8)."""
        summary = self.status.get("PostgresClusterStatus", "")
        return summary if isinstance(summary, str) else ""


def _read(obj: object) -> tuple[Postgresql | None, list[tuple[str, Fault]]]:
    if not isinstance(obj, Mapping):
        return None, [("dict_type", Fault("", "must be an object", "write a mapping (key: value)"))]
    faults = [("type", fault) for fault in type_faults(obj, KIND)]
    try:
        resource = Postgresql.model_validate({**obj, "spec": translated(obj.get("spec"))})
    except ValidationError as error:
        return None, faults + faults_of(error)
    return (None if faults else resource), faults


def parse_postgresql(obj: Mapping[str, Any]) -> Postgresql:
    """Read a ``postgresql`` object as the API server gives it, or as a user wrote it.

    Raises ManifestError with all errors at once. Unknown keys are ignored
    (:func:`pgherd.api.manifest.unknown_keys.unknown_keys` lists them).
    """
    resource, faults = _read(obj)
    if resource is None:
        raise ManifestError(subject_of(obj, KIND), [fault for _, fault in faults])
    return resource


def schema_faults(obj: Mapping[str, Any]) -> list[Fault]:
    """Return only the errors for which an API server would reject the object."""
    return [fault for kind, fault in _read(obj)[1] if kind != DECODING]
