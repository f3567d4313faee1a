"""The annotation in which the refusals of trials outlive the operator's process.

Invariant: a value is identified only by its digest, because an access rule can hold a password. The texts are those
that the status shows.
"""

from __future__ import annotations

import msgspec

from pgherd.facts.objects.view import View
from pgjobs.keys import REFUSALS


class StoredRefusal(msgspec.Struct, frozen=True):
    digest: str
    problem: str
    fix: str
    delays_rollout: bool


class FailingTrial(msgspec.Struct, frozen=True):
    """``since`` is the Unix time since which the trial of the value with this ``digest`` cannot run."""

    digest: str
    since: int


class StoredRefusals(msgspec.Struct, frozen=True, omit_defaults=True):
    """Both mappings are keyed by field."""

    refused: dict[str, StoredRefusal] = msgspec.field(default_factory=dict)
    failing: dict[str, FailingTrial] = msgspec.field(default_factory=dict)

    def failing_since(self, field: str, digest: str, now: int) -> int:
        """Return the Unix time since which this value waits for its trial. A new value waits from ``now``."""
        earlier = self.failing.get(field)
        return earlier.since if earlier is not None and earlier.digest == digest else now

    @property
    def text(self) -> str:
        """The value of the annotation; empty if there is nothing to store."""
        return msgspec.json.encode(self, order="sorted").decode() if self.refused or self.failing else ""


def stored_refusals(resource: View | None) -> StoredRefusals:
    """Read the annotation. One that is missing or invalid is empty."""
    annotations = resource.metadata.annotations if resource is not None else {}
    try:
        return msgspec.json.decode(annotations.get(REFUSALS, "{}"), type=StoredRefusals)
    except msgspec.MsgspecError:
        return StoredRefusals()
