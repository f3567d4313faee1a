"""Warns about a load balancer that its source ranges do not protect.

kube-proxy ignores the ranges of the other IP family, and admits every client if none remains. Adding a range would
lock out clients that connect today, so this is only a warning.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.errors import Fault
from pgherd.facts.objects.services import Service
from pgherd.facts.observed import Observed
from pgjobs.keys import ADDITIONAL_SERVICE


def load_balancer_warnings(observed: Observed) -> Iterator[FieldWarning]:
    """Yield a warning for each load balancer with an IPv6 address and no IPv6 range."""
    for name, service in sorted(observed.children.get("Service", {}).items()):
        if not isinstance(service, Service) or service.spec.type != "LoadBalancer":
            continue
        if ":" in service.spec.cluster_ip and not any(":" in one for one in service.spec.load_balancer_source_ranges):
            problem = f"has no IPv6 range, so the load balancer of Service {name} may admit every client"
            fix = "add your clients' IPv6 ranges, or ::1/128 to admit none"
            section = "spec.additionalServices[]" if ADDITIONAL_SERVICE in service.metadata.labels else "spec"
            yield FieldWarning("LoadBalancerOpen", Fault(f"{section}.allowedSourceRanges", problem, fix=fix))
