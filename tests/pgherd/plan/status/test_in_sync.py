"""The condition InSync."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.facts.unknown import Unknown
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import derive_status
from pgherd.planning.passes import PlannedPass
from pgjobs.inspection import NO_REPORT
from tests.pgherd.plan.statuses import NOW, told
from tests.pgherd.plan.worlds import LEADER, REPLICA, One, context, make_cluster


def reporting(member: One, **report: Any) -> One:
    return member.but(tags={"inspection": report})


SOUND = reporting(LEADER), reporting(REPLICA)


def conditions(*members: One, seen: dict[str, Any] | None = None, **around: Any) -> dict[str, str]:
    """``seen`` has further fields of the observation."""
    cluster = make_cluster(members, status={"PostgresClusterStatus": "Running", "observedGeneration": 1}, **around)
    observed = replace(cluster.observed, **(seen or {}))
    cluster = replace(cluster, observed=observed, context=context(observed, cluster.config))
    return told(derive_status(PlannedPass(observed, plan_cluster(cluster), cluster.context).account(()), NOW))


def parameters(**values: str) -> dict[str, Any]:
    return {"postgresql": {"version": "18", "parameters": values}}


def test_a_difference_is_said_once_and_affects_no_other_condition() -> None:
    sound = conditions(*SOUND, spec=parameters(work_mem="8MB", shared_buffers="32MB"))
    assert sound["InSync"] == "True AsWanted"
    edited = (reporting(member, differences=["pg_hba.conf was edited"]) for member in (LEADER, REPLICA))
    assert conditions(*edited) == sound | {"InSync": "False Differs: acid-demo-0, acid-demo-1: pg_hba.conf was edited"}


def test_what_was_not_read_is_named() -> None:
    for report in (NO_REPORT._asdict(), {"differences": 7}):
        said = conditions(SOUND[0], reporting(REPLICA, **report))
        assert said["InSync"] == f"Unknown Unknown: acid-demo-1: {NO_REPORT.unread[0]}"
    said = conditions(*SOUND, seen={"catalogs": Unknown("too many clients")})
    assert said["InSync"] == "Unknown Unknown: roles and databases cannot be read: too many clients"


def test_another_image_is_checked_only_in_part() -> None:
    assert conditions(SOUND[0], REPLICA)["InSync"].startswith("Unknown NotChecked: acid-demo-1: parameters, access")


def test_an_edit_of_patronis_configuration_is_named_unless_it_is_repaired() -> None:
    edited = {"ttl": 600, "postgresql": {"parameters": {"fsync": "off"}}}
    said = conditions(*SOUND, dynamic=edited)["InSync"]
    assert said.startswith("False Differs: ttl was changed in Patroni's configuration")
    assert "parameter fsync was changed" in said
    said = conditions(*SOUND, dynamic=edited, spec={"patroni": {"ttl": 30}, **parameters(fsync="on")})["InSync"]
    assert said.startswith("Unknown Unknown: a change is being applied")


def test_access_rules_that_wait_for_new_pods_differ() -> None:
    rules = ["hostssl all all 10.0.0.0/8 md5"]
    change = {"was": {}, "spec": {"patroni": {"pg_hba": rules}}}
    assert "acid-demo-0, acid-demo-1: spec.patroni.pg_hba waits for a new pod" in conditions(*SOUND, **change)["InSync"]


def test_a_cluster_without_members_has_no_condition() -> None:
    assert "InSync" not in conditions()
