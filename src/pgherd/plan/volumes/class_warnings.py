"""Warns about a storage class that the existing volumes do not have.

Kubernetes uses the class only for new claims. A misspelled one would otherwise show only when a member is added.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.errors import Fault
from pgherd.facts.observed import Observed


def storage_class_warnings(observed: Observed) -> Iterator[FieldWarning]:
    """Yield one warning for all members whose bound claims have another class than the manifest."""
    manifest = observed.manifest
    if not isinstance(manifest, Postgresql) or not (desired := manifest.spec.volume.storage_class):
        return
    claims = (observed.volumes.claim_of(instance.name) for instance in observed.instances)
    present = {claim.spec.storage_class_name for claim in claims if claim is not None and claim.spec.volume_name}
    if others := sorted(name or "no class" for name in present - {desired}):
        problem = f"only new volumes get the class {desired}, and existing ones have {', '.join(others)}"
        fix = f"check that the class exists and run pgherd move {observed.key.name}, or set the field back"
        yield FieldWarning("StorageClassDiffers", Fault("spec.volume.storageClass", problem, fix=fix))
