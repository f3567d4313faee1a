"""A new retention reaches running members through Patroni, and so does the manifest for their archive."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from pgarchive.system import environment
from pgherd.desired.patroni.dynamic_configuration import configuration_patch
from pgherd.facts.reports.member_settings import present_settings
from pgherd.forecast.durations import Durations
from pgherd.forecast.forecast import forecast
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import template_of
from pgherd.plan.members.archived_manifest import plan_archived_manifest
from pgherd.plan.planner import plan_cluster
from pgherd_instance.config import archive_updates
from pgjobs import PROTOCOL, PROTOCOL_TAG
from pgjobs.member_settings import EXPIRE_EARLIER, KNOWS_TAG, MANIFEST, RETAIN, RETENTION, unpacked
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, STARTING, One, applied, make_cluster, seeing

TAGS = {KNOWS_TAG: True, PROTOCOL_TAG: PROTOCOL, "archive": {"overdue": False}}
CURRENT = [member.but(tags=TAGS) for member in (LEADER, REPLICA)]
EARLIER = [member.but(tags={KNOWS_TAG: True}) for member in (LEADER, REPLICA)]
FROM_SECRET = {"env": [{"name": RETAIN, "valueFrom": {"secretKeyRef": {"name": "backups", "key": "days"}}}]}


def retaining(days: int) -> dict[str, Any]:
    return {"backup": {"retain": days}}


def needs_new_pods(cluster: Cluster) -> bool:
    return template_of(cluster.statefulset) != cluster.observed.instances[0].template


def setting(cluster: Cluster) -> Any:
    return present_settings(configuration_patch(cluster.context, {})).get(RETENTION)


def in_pod(folder: Path, own: dict[str, str], retention: Any) -> list[dict[str, str]]:
    """Return the variables of both stores."""
    directories = folder / "env", folder / "env-copy"
    for directory in directories:
        directory.mkdir()
    archive_updates.note_own_retention(directories[0], own)
    archive_updates.apply_retention(*directories, retention)
    return list(map(environment.read, directories))


@pytest.mark.parametrize(
    ("old", "new", "days"),
    [(retaining(7), retaining(30), "30"), ({}, retaining(30), "30"), (retaining(7), {}, "5")],
    ids=["changed", "added", "removed"],
)
def test_a_change_restarts_nothing(tmp_path: Path, old: dict[str, Any], new: dict[str, Any], days: str) -> None:
    cluster = make_cluster(CURRENT, was=old, spec=new)
    ahead = forecast(cluster.observed, cluster.config, NOW, Durations())
    assert {str(one.step.impact) for one in ahead.steps} == {"none", "reload"}
    assert in_pod(tmp_path, {RETAIN: "7"} if old else {}, setting(cluster)) == [{RETAIN: days}] * 2


def test_the_copy_and_earlier_versions_follow_too(tmp_path: Path) -> None:
    copy = {"destination": "s3://far"}
    new = {"copy": {**copy, "retain": 90}, "expireEarlierVersions": True}
    cluster = make_cluster(CURRENT, was={"backup": {"copy": copy}}, spec={"backup": new})
    assert not needs_new_pods(cluster)
    assert in_pod(tmp_path, {}, setting(cluster)) == [{RETAIN: days, EXPIRE_EARLIER: "true"} for days in ("5", "90")]


def test_an_unchanged_retention_causes_no_write() -> None:
    assert plan_cluster(make_cluster(CURRENT, was=retaining(7), spec=retaining(7))).effects == ()


@pytest.mark.parametrize("members", [[LEADER, REPLICA], EARLIER, [CURRENT[0], REPLICA]], ids=["Spilo", "0.4", "mixed"])
def test_members_that_ignore_the_setting_get_new_pods(members: list[One]) -> None:
    assert needs_new_pods(make_cluster(members, was=retaining(7), spec=retaining(30)))


def test_an_outage_after_a_change_does_not_change_the_template() -> None:
    edit: dict[str, Any] = {"was": retaining(7), "spec": retaining(30)}
    stored = {"acid-demo": applied(make_cluster(CURRENT, **edit).statefulset)}
    cluster = make_cluster([STARTING, STARTING], **edit)
    assert not needs_new_pods(seeing(cluster, children={**cluster.observed.children, "StatefulSet": stored}))


@pytest.mark.parametrize(("was", "days"), [(retaining(7), "30"), (FROM_SECRET, "14")], ids=["old pods", "new pods"])
def test_a_value_from_a_secret_applies_only_to_pods_that_have_it(tmp_path: Path, was: Any, days: str) -> None:
    earlier = setting(make_cluster(CURRENT, was=retaining(7), spec=retaining(30)))
    cluster = make_cluster(CURRENT, was=was, spec=FROM_SECRET, dynamic={"postgresql": {"pgherd": {RETENTION: earlier}}})
    assert needs_new_pods(cluster) == (was is not FROM_SECRET)
    assert in_pod(tmp_path, {RETAIN: "14"}, setting(cluster))[0] == {RETAIN: days}


def test_the_manifest_is_sent_once_and_is_no_step_of_a_plan() -> None:
    spec = {"users": {"app": []}}
    (step,) = plan_archived_manifest(make_cluster(CURRENT, was=spec, spec=spec))
    assert step.is_routine
    assert unpacked(present_settings(step.patch)[MANIFEST])["manifest"]["spec"]["users"]["app"] == []
    assert not list(plan_archived_manifest(make_cluster(CURRENT, was=spec, spec=spec, dynamic=step.patch)))
    assert not list(plan_archived_manifest(make_cluster([LEADER, REPLICA])))
