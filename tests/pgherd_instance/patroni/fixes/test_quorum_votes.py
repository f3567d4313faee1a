"""After all members of a quorum cluster were killed, the election loses no acknowledged commit."""

from __future__ import annotations

import json
import re

import pytest

from tests.pgherd_instance.jobs.upgrade.upgrades import cluster
from tests.pgherd_instance.pods import DCS, INITDB, PATIENCE, Pods, wait

pytestmark = pytest.mark.cluster


def test_a_replica_does_not_vote_before_it_has_replayed_its_wal(pods: Pods) -> None:
    """A replay delay holds both replicas at one position, although only one has received the last commit."""
    dcs = {**DCS, "synchronous_mode": "quorum", "ttl": PATIENCE}
    configuration = {"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": dcs}}
    primary, behind, ahead = made = cluster(pods, "vote", 3, SPILO_CONFIGURATION=json.dumps(configuration))
    replicas = (behind, ahead)
    quorum = {"leader": primary.name, "quorum": "1", "sync_standby": f"{behind.name},{ahead.name}"}

    def has_voters() -> bool:
        return any(one["metadata"].get("annotations") == quorum for one in pods.api.call("GET", "configmaps")["items"])

    wait("both replicas are voters", has_voters, *made)
    primary.configure({"postgresql": {"recovery_conf": {"recovery_min_apply_delay": "1h"}}})
    wait("replay is delayed", lambda: all(pod.sql("SHOW recovery_min_apply_delay") == "1h" for pod in replicas), *made)
    primary.sql("CREATE TABLE early ()")
    position = primary.sql("SELECT pg_current_wal_flush_lsn()")
    voters = f"SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND flush_lsn >= '{position}'"
    wait("both replicas have the early commit", lambda: primary.sql(voters) == "2", *made)
    behind.end()
    primary.sql("CREATE TABLE acknowledged AS SELECT 42 AS answer")
    primary.end()
    ahead.end()
    # If all members die at once, the primary has no time to remove a voter.
    pods.api.call("PATCH", "configmaps/vote-sync", {"metadata": {"annotations": quorum}})

    logged = len(behind.log())
    pods.api.call("PATCH", "configmaps/vote-leader", {"metadata": {"annotations": {"leader": None}}})
    for pod in replicas:
        pod.start()
    decided = re.compile(rf"response from {ahead.name} [^\n]*replayed_location.*not the healthiest", re.DOTALL)

    def is_promoted() -> bool:
        return any("promoted self" in pod.log() for pod in replicas)

    wait("the election has a result", lambda: is_promoted() or decided.search(behind.log(), logged), *replicas)
    assert not is_promoted()

    ahead.configure({"postgresql": {"recovery_conf": None}})
    wait("the replica with all commits is promoted", ahead.is_primary, *replicas)
    assert ahead.sql("SELECT answer FROM acknowledged") == "42"
