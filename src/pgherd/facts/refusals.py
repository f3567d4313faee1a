"""Kubernetes' reasons for a pod or a volume that it does not create, such as a quota or a missing StorageClass."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

REFUSES = "Kubernetes refuses"
"""Beginning of each quotation."""
_VARYING = re.compile(r'^\(combined from similar events\): |(?<=pods )"[^"]+" (?=is forbidden)')


@dataclass(frozen=True)
class Refusals:
    """``quotes`` maps the uid of a StatefulSet, pod, claim or CronJob to the refusal that it has met."""

    quotes: Mapping[str, str] = field(default_factory=dict)
    is_waiting: bool = False
    """True while a pod or a volume is due. Its refusal would change no object that the operator watches."""
    unread: str = ""
    """Reason why the events could not be read."""


def quote(what: str, message: str) -> str:
    """Quote a refusal without the pod's name, which Jobs and ReplicaSets draw for each attempt."""
    return f"{REFUSES} {what}: {' '.join(_VARYING.sub('', message).replace('pods is ', '').split())}"
