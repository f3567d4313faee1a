"""``status.observedConfiguration``: the version of the operator's configuration that a cluster's status is based on."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping

import msgspec

OBSERVED_CONFIGURATION = "observedConfiguration"


class SeenConfiguration(msgspec.Struct, frozen=True):
    """The texts are empty without such an object. If it is ``rejected``, an earlier version is in effect."""

    kind: str = ""
    namespace: str = ""
    name: str = ""
    version: str = ""
    rejected: bool = False

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"


def configuration_version(uid: str, generation: int, data: Mapping[str, str]) -> str:
    """Return a text that changes with each edit. A ConfigMap has ``data`` instead of a generation.

    The UID is not published, so the result does not help to guess a credential in the data.
    """
    return hashlib.sha256(msgspec.json.encode([uid, generation, data], order="sorted")).hexdigest()[:12]


def seen_configuration_in(status: object) -> SeenConfiguration:
    """Read a cluster's status. The result is empty if that names no configuration."""
    stored = status.get(OBSERVED_CONFIGURATION, {}) if isinstance(status, Mapping) else {}
    try:
        return msgspec.convert(stored, SeenConfiguration)
    except msgspec.ValidationError:
        return SeenConfiguration()
