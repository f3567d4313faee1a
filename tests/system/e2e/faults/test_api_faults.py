"""The operator repairs changed children under every kind of API server fault."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from tests.support.platform.clusters import Cluster, manifest
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.needs("faults"), pytest.mark.xdist_group("e2e-objects")]

SERVICES = {"resource": "services"}
MANY = 20


@pytest.fixture(scope="module")
def bare(paper: LocalkubePlatform) -> Iterator[Cluster]:
    """A cluster that has children but no members."""
    cluster = Cluster(paper.api, "acid-bare").create(numberOfInstances=0)
    eventually(lambda: cluster.summary == "Running", "its children are made")
    yield cluster
    paper.clear_faults()


def selector(platform: LocalkubePlatform, cluster: Cluster) -> str:
    return str(platform.api.get(f"{platform.core}/services/{cluster.name}-repl")["spec"]["selector"]["spilo-role"])


@pytest.mark.parametrize(
    "faults",
    [
        [{"action": "cut-watch", **SERVICES}],
        [{"action": "cut-watch", "code": 410, **SERVICES}],
        [{"action": "cut-watch", "code": 500, **SERVICES}],
        [
            {"action": "status", "verb": "list", "code": 500, **SERVICES},
            {"action": "cut-watch", "code": 410, **SERVICES},
        ],
        [{"action": "delay-events", "seconds": 1.0, **SERVICES}],
        [{"action": "duplicate-events", "times": 0, **SERVICES}],
        [{"action": "status", "verb": "patch", "code": 409, "times": 2, **SERVICES}],
        [{"action": "status", "verb": "patch", "code": 429, "retry_after": 2, **SERVICES}],
        [{"action": "status", "verb": "patch", "code": 500, "times": 2, **SERVICES}],
        [{"action": "hang", "verb": "patch", "seconds": 3, **SERVICES}],
        [{"action": "cut-before", "verb": "patch", **SERVICES}],
        [{"action": "cut-after", "verb": "patch", **SERVICES}],
    ],
    ids=lambda faults: "+".join(f"{one['action']}{one.get('code', '')}" for one in faults),
)
def test_children_are_restored(paper: LocalkubePlatform, bare: Cluster, faults: list[Mapping[str, Any]]) -> None:
    """One child is changed and another deleted while the fault is active."""
    other = f"{paper.core}/services/{bare.name}"
    paper.clear_faults()
    # A watch is cut immediately, so the faults that should follow are added first.
    for fault in faults:
        paper.fault(**fault)
    uid = paper.api.get(other)["metadata"]["uid"]
    # The rules also apply to the test's own calls, so it uses other verbs here.
    changed = paper.api.get(f"{paper.core}/services/{bare.name}-repl")
    changed["spec"]["selector"]["spilo-role"] = "nobody"
    paper.api.call("PUT", f"{paper.core}/services/{bare.name}-repl", changed)
    paper.api.call("DELETE", other)
    eventually(lambda: selector(paper, bare) == "replica", "the changed one is as it was")
    eventually(lambda: (paper.api.find(other) or {"metadata": {"uid": uid}})["metadata"]["uid"] != uid, "a new one")
    eventually(paper.struck, "the fault was met")
    paper.clear_faults()
    eventually(lambda: bare.summary == "Running", "nothing bad is said about the cluster")
    assert bare.condition("Degraded")["status"] == "False"


def test_stale_list(paper: LocalkubePlatform, bare: Cluster) -> None:
    """After a 410, the server returns an older list. Nothing is created twice or reverted."""
    path = f"{paper.core}/services/{bare.name}-repl"
    revision = int(paper.api.get(f"{paper.core}/services")["metadata"]["resourceVersion"])
    paper.api.merge(path, {"metadata": {"annotations": {"visitor": "was here"}}})
    late = Cluster(paper.api, "acid-late").create(numberOfInstances=0)
    eventually(lambda: late.summary == "Running", "a cluster that the stale list does not know")
    uids = {name: one["metadata"]["uid"] for name, one in late.children("services").items()}
    faults: list[dict[str, Any]] = [
        {"action": "stale", "verb": "list", "revision": revision, "times": 2},
        {"action": "cut-watch", "code": 410},
    ]
    for fault in faults:
        paper.fault(**fault, **SERVICES)
    eventually(paper.struck, "the stale list was served")
    paper.api.call("DELETE", path)
    eventually(lambda: paper.api.find(path), "it is there again")
    assert {name: one["metadata"]["uid"] for name, one in late.children("services").items()} == uids
    assert late.summary == "Running"


def test_api_server_restored_from_a_backup(paper: LocalkubePlatform, bare: Cluster) -> None:
    """Resource versions restart from lower numbers, and newer objects are lost."""
    path = f"{paper.core}/services/{bare.name}-repl"
    paper.localkube.stop()
    shutil.copy(paper.home / "objects.sqlite", paper.home / "backup.sqlite")
    paper.localkube.start()
    eventually(paper.answers, "localkube is back")
    bare.change(replicaServiceAnnotations={"history": "lost"})
    eventually(lambda: "history" in paper.api.get(path)["metadata"]["annotations"], "the change is carried out")
    forgotten = Cluster(paper.api, "acid-forgotten").create(numberOfInstances=0)
    eventually(lambda: forgotten.summary == "Running", "a cluster that the backup does not know")

    log, unanswered = paper.home / "operator.log", "list postgresqls.acid.zalan.do: no answer"
    earlier = log.read_text().count(unanswered)
    paper.localkube.stop()
    eventually(lambda: log.read_text().count(unanswered) > earlier, "the outage is more than a broken connection")
    for file in paper.home.glob("objects.sqlite*"):
        file.unlink()
    shutil.copy(paper.home / "backup.sqlite", paper.home / "objects.sqlite")
    paper.localkube.start()
    eventually(paper.answers, "localkube is back, with its previous memory")
    assert paper.api.find(forgotten.path) is None
    # The Lease may also have been reverted. The operator must not lead without it, so it exits and is restarted.
    assert "history" not in paper.api.get(path)["metadata"]["annotations"]
    paper.api.call("DELETE", path)
    eventually(lambda: paper.api.find(path), "the operator follows the new history")
    bare.change(replicaServiceAnnotations={"history": "found"})
    eventually(lambda: paper.api.get(path)["metadata"]["annotations"].get("history") == "found", "and works on it")


@pytest.mark.long
def test_start_against_many_clusters(paper: LocalkubePlatform) -> None:
    """A starting operator writes only the objects that were edited or deleted meanwhile, and events about that."""
    small: dict[str, Any] = {"numberOfInstances": 0, "users": {}, "databases": {}}
    names = [f"acid-many-{number}" for number in range(MANY)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda name: paper.api.call("POST", paper.resources, manifest(name, **small)), names))
    eventually(lambda: all_running(paper), f"{MANY} clusters are made")
    eventually(paper.operator.idle, "nothing is left to do")

    paper.operator.kill()
    edited, deleted = f"services/{names[7]}-repl", f"services/{names[-1]}"
    paper.api.merge(f"{paper.core}/{edited}", {"spec": {"selector": {"spilo-role": "nobody"}}})
    paper.api.call("DELETE", f"{paper.core}/{deleted}")
    before = everything(paper)
    paper.clear_faults()
    paper.operator.start()
    paper.free_lease()
    eventually(
        lambda: paper.api.get(f"{paper.core}/{edited}")["spec"]["selector"]["spilo-role"] == "replica", "it is repaired"
    )
    eventually(lambda: paper.api.find(f"{paper.core}/{deleted}"), "the deleted one is back")
    eventually(paper.operator.idle, "all clusters were looked at")
    after = everything(paper)
    touched = {name for name, version in after.items() if before.get(name) != version}
    # Kubernetes removes the Endpoints of the deleted Service, before or after this check.
    others = {f"postgresqls/{names[7]}", f"postgresqls/{names[-1]}", f"endpoints/{names[-1]}"}
    histories = {f"configmaps/{name}-history" for name in (names[7], names[-1])}
    assert touched - others == {edited, deleted} | histories
    assert set(before) - set(after) <= others
    told = {("patch", "postgresqls.acid.zalan.do/status"), ("create", "events"), ("patch", "events")}
    assert {call: count for call, count in paper.writes().items() if call not in told} == {
        ("patch", "services"): 2,
        ("patch", "configmaps"): 2,
    }


KINDS = {
    "services": "v1",
    "secrets": "v1",
    "configmaps": "v1",
    "endpoints": "v1",
    "serviceaccounts": "v1",
    "statefulsets": "apps/v1",
    "poddisruptionbudgets": "policy/v1",
    "postgresqls": "acid.zalan.do/v1",
}


def everything(platform: LocalkubePlatform) -> Mapping[str, str]:
    """Return the resourceVersion of every object that an operator might write."""
    return {
        f"{plural}/{one['metadata']['name']}": one["metadata"]["resourceVersion"]
        for plural, group in KINDS.items()
        for one in platform.api.get(f"{platform.api.root(group)}/{plural}")["items"]
    }


def all_running(platform: LocalkubePlatform) -> bool:
    found = platform.api.get(platform.resources)["items"]
    words = [one.get("status", {}).get("PostgresClusterStatus") for one in found]
    return len(words) >= MANY and set(words) == {"Running"}
