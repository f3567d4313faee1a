"""The consent to destroy a cluster's data. A missing manifest is none."""

from __future__ import annotations

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.deletion_protection import is_confirmed
from pgherd.facts.observed import Observed


def has_consent(observed: Observed, config: OperatorConfiguration) -> bool:
    """True if the deletion of the cluster may destroy the last copy of its data."""
    return observed.is_temporary_clone or is_confirmed(observed.resource) or config.kubernetes.deletes_last_copy
