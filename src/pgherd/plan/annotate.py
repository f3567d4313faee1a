"""The steps that change only the annotations of an object.

Each requires the UID of the object that was observed, so a stale plan never marks a successor with the same name.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from pgherd.facts.instances import Instance
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.plan.steps import PatchObject

Changes = Mapping[str, str | None]
"""New values of annotations. None removes one."""


class Target(NamedTuple):
    """An object as it was observed."""

    kind: str
    namespace: str
    name: str
    uid: str
    resource_version: str = ""

    @staticmethod
    def of(view: View) -> Target:
        kind = "postgresql" if isinstance(view, PostgresqlResource) else type(view).__name__
        return Target(kind, *view.key, view.metadata.uid, view.metadata.resource_version)


def annotate(
    target: View | Target,
    changes: Changes,
    reason: str,
    what: str,
    *,
    step: type[PatchObject] = PatchObject,
    if_unchanged: bool = False,
) -> PatchObject:
    """Return a step of the class ``step``. With ``if_unchanged``, it also requires the object's observed version."""
    target = Target.of(target) if isinstance(target, View) else target
    return step(
        reason=reason,
        kind=target.kind,
        namespace=target.namespace,
        name=target.name,
        patch={"metadata": {"annotations": dict(changes)}},
        what=what,
        uid=target.uid,
        resource_version=target.resource_version if if_unchanged else "",
    )


def annotate_member(observed: Observed, member: Instance, changes: Changes, reason: str, what: str) -> PatchObject:
    """Annotate the pod of a member."""
    return annotate(Target("Pod", observed.key.namespace, member.name, member.uid), changes, reason, what)


def annotate_cluster(
    observed: Observed, changes: Changes, reason: str, step: type[PatchObject] = PatchObject
) -> PatchObject:
    """Annotate the cluster's resource. The step is named after the first annotation."""
    name, value = next(iter(changes.items()))
    target = observed.resource or Target("postgresql", *observed.key, uid="")
    return annotate(target, changes, reason, f"{'clear' if value is None else 'note'} {name}", step=step)
