"""Load balancers whose source ranges are of the other IP family."""

from __future__ import annotations

import pytest

from pgherd.plan.warnings.load_balancers import load_balancer_warnings
from tests.pgherd.plan.worlds import LEADER, observed


@pytest.mark.parametrize(
    ("address", "ranges", "is_open"),
    [("fd00::5", ["127.0.0.1/32"], True), ("fd00::5", ["10.0.0.0/8", "::1/128"], False), ("10.0.0.5", [], False)],
)
def test_an_ipv6_load_balancer_needs_an_ipv6_range(address: str, ranges: list[str], is_open: bool) -> None:
    spec = {"type": "LoadBalancer", "clusterIP": address, "loadBalancerSourceRanges": ranges}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "acid-demo"}, "spec": spec}
    warnings = list(load_balancer_warnings(observed([LEADER], extra=[service])))
    assert [warning.reason for warning in warnings] == ["LoadBalancerOpen"] * is_open
