"""Tells Spilo from pgherd's image."""

from __future__ import annotations

from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import knows_settings


def runs_spilo(observed: Observed) -> bool:
    """True if a member is known to run another image than pgherd's, or is about to run Spilo."""
    containers = (one for pod in observed.pods for one in pod.spec.containers if one.name == "postgres")
    is_named = any(one.image.rpartition("/")[2].startswith("spilo") for one in containers)
    return is_named or any(one.is_healthy and not knows_settings(one) for one in observed.instances)
