"""What members and the operator tell each other after a namespace was restored from a backup.

A backup tool restores an object's annotations, but not its UID. So a member's pod and Patroni's configuration object
each get a *stamp* with their own namespace and UID. An object whose stamp names another one is a copy.

Invariant: no Patroni starts while one of these objects is a copy. A copied pod names the original's archive and
address, and a copied lock gives a right that the volume may not deserve. ``docs/develop/who-may-write.md`` has the
steps.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import NamedTuple

from pgjobs.keys import ADMISSION_REQUEST, STAMP


def stamp(namespace: str, uid: str) -> dict[str, str]:
    """Return the annotation that marks an object as an original. On a pod, it also admits the member."""
    return {STAMP: f"{namespace}/{uid}"}


def is_stamped(annotations: Mapping[str, str], uid: str) -> bool:
    """True if the object has its own stamp."""
    return annotations.get(STAMP, "").endswith(f"/{uid}")


def copied_from(annotations: Mapping[str, str], uid: str) -> str:
    """Return the namespace of the object's original; empty if it is not known to be a copy."""
    return "" if is_stamped(annotations, uid) else annotations.get(STAMP, "").partition("/")[0]


class Request(NamedTuple):
    """The report of a member that has not started Patroni. ``problem`` is a cause that only the user can remove."""

    pod_uid: str
    has_data: bool
    problem: str = ""

    @property
    def annotation(self) -> dict[str, str]:
        return {ADMISSION_REQUEST: json.dumps(self._asdict())}


def request_in(annotations: Mapping[str, str], uid: str) -> Request | None:
    """Return a pod's request; None if it has none, or that of the pod that it was copied from."""
    try:
        fields = json.loads(annotations[ADMISSION_REQUEST])
        request = Request(fields["pod_uid"], fields["has_data"] is True, str(fields["problem"]))
    except (KeyError, TypeError, ValueError):
        return None
    return request if request.pod_uid == uid else None
