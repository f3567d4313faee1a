"""The record of the configuration that ran before a change (:mod:`pgherd.plan.members.last_working`).

It is a Secret, because a pod template can hold credentials, and because it must outlive a replaced StatefulSet.
"""

from __future__ import annotations

from datetime import datetime
from typing import Any

import msgspec

from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.secret import Secret
from pgjobs.server_versions import ServerVersion

KEY = "record.json"


class Suspicion(msgspec.Struct, frozen=True):
    """A first refusal. ``attempt`` identifies the StatefulSet's spec, and ``restarts`` counts the pod's crashes."""

    attempt: str
    since: datetime
    restarts: int


class FailedChange(msgspec.Struct, frozen=True):
    """A change with which a member did not start.

    ``digest`` identifies its pod template, and ``parameters`` has its values in Patroni's configuration. ``parts``
    and ``cause`` are for the status.
    """

    digest: str
    parameters: dict[str, str]
    parts: tuple[str, ...]
    cause: str


class LastWorking(msgspec.Struct, frozen=True, omit_defaults=True):
    """The pod template and parameters with which ``members`` ran. It holds for one resource and major version.

    ``server`` is the leader's full version, unless it was too old for the data even then. Without ``members``, nothing
    is known to work with the template yet.
    """

    uid: str
    version: str
    members: tuple[str, ...]
    template: dict[str, Any]
    parameters: dict[str, str]
    suspicion: Suspicion | None = None
    failed: FailedChange | None = None
    server: ServerVersion | None = None

    def __repr__(self) -> str:
        return f"LastWorking(members={self.members})"

    @property
    def text(self) -> Secret:
        return Secret(msgspec.json.encode(self, order="sorted").decode())


def record_name(cluster: str) -> str:
    return f"{cluster}-last-working"


def read_record(secret: object) -> LastWorking | None:
    """Return the record in a Secret; None if it is missing or damaged."""
    if not isinstance(secret, SecretObject) or KEY not in secret.data:
        return None
    try:
        return msgspec.json.decode(secret.data[KEY].reveal(), type=LastWorking)
    except msgspec.DecodeError:
        return None
