"""The garbage collector takes no Secret and no claim that the configuration keeps."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-kept-objects")]

OWNED = {
    "enable_finalizers": False,
    "enable_owner_references": True,
    "persistent_volume_claim_retention_policy": {"when_deleted": "delete"},
}
KEPT = {"enable_secrets_deletion": False, "enable_persistent_volume_claim_deletion": False}


@pytest.fixture
def machine() -> Iterator[Platform]:
    with platform({"kubernetes": OWNED}) as made:
        made.operator.start()
        yield made


def owners(cluster: Cluster) -> dict[str, list[str]]:
    """Return the kinds of the owners of each Secret and claim."""
    children = cluster.children("secrets") | cluster.children("persistentvolumeclaims")
    references = {name: child["metadata"].get("ownerReferences") or () for name, child in children.items()}
    return {name: [owner["kind"] for owner in found] for name, found in references.items()}


def test_existing_objects_lose_their_owners(machine: Platform) -> None:
    cluster = Cluster(machine.api, "acid-kept").create(numberOfInstances=1, enableServerCertificate=True)
    cluster.change(users={"departed": []})
    cluster.wait_settled(members=1)
    cluster.change(users={"departed": None})
    cluster.wait_settled(members=1)
    before, pods = owners(cluster), cluster.uids()
    assert all(before.values())
    assert any(name.startswith("departed.") for name in before)

    machine.configure(kubernetes={**OWNED, **KEPT})
    eventually(lambda: not any(owners(cluster).values()), "no kept object has an owner")
    cluster.wait_settled(members=1)
    assert cluster.uids() == pods

    machine.operator.stop()
    machine.api.call("DELETE", cluster.path)
    eventually(lambda: not cluster.pods(), "the garbage collector has deleted the pods")
    assert owners(cluster) == {name: [] for name in before}
