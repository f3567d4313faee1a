"""The sample of the sweep that CI runs. These mistakes must not reach a member, so no pod restarts."""

from __future__ import annotations

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform
from tests.system.e2e.sweep.catalog import MISTAKES
from tests.system.e2e.sweep.client import Client
from tests.system.e2e.sweep.judge import Judge

pytestmark = [pytest.mark.cluster, pytest.mark.needs("folders"), pytest.mark.xdist_group("e2e-members")]


@pytest.mark.parametrize("name", ["resource-units", "parameter-library", "access-method", "env-key", "image"])
def test_mistake(shared: Platform, two: Cluster, name: str) -> None:
    (mistake,) = (one for one in MISTAKES if one.name == name)
    uids = two.uids()
    with Client(two, user="zalando", database="foo") as client:
        Judge(shared, two, client, timed=False).judge(mistake)
    assert two.uids() == uids
