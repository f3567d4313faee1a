"""The steps that give a member new, empty volumes. :mod:`pgherd.plan.releases` judges each of them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pgherd.facts.instances import Instance
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.facts.observed import Observed
from pgherd.plan.leadership.only_standby import is_only_standby
from pgherd.plan.steps import Delete, RecreatePod, Step


def replace_volumes(
    observed: Observed, instance: Instance, claims: Iterable[PersistentVolumeClaim], reason: str
) -> Iterator[Step]:
    """Delete the claims in this order, and the pod that holds them. The StatefulSet recreates them."""
    namespace = observed.key.namespace
    for metadata in (claim.metadata for claim in claims if not claim.metadata.deleting):
        yield Delete(
            reason=reason, kind="PersistentVolumeClaim", namespace=namespace, name=metadata.name, uid=metadata.uid
        )
    if not instance.terminating:
        alone = is_only_standby(observed, instance.name)
        yield RecreatePod(reason=reason, namespace=namespace, name=instance.name, uid=instance.uid, stops_writes=alone)
