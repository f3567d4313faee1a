"""Holds back new pods while an object that they need is missing or unusable."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import FieldVerdict, Outcome, Scope


def check_pod_objects(observed: Observed, _: Context) -> Iterator[FieldVerdict]:
    if fault := observed.named.missing or observed.named.tls_fault:
        yield FieldVerdict(Outcome.REFUSED, fault, scope=Scope.NEW_PODS)
