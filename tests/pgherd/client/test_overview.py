"""A new cluster shows its progress, but never instead of a problem."""

from __future__ import annotations

from pgherd.client.views.members import MemberRow
from pgherd.client.views.overview import creation_stages

PRIMARY = MemberRow("demo-0", "leader", "running", ready=True)


def next_task(members, *true, reason="Creating", **spec):
    conditions = [{"type": kind, "status": "True", "reason": reason} for kind in ("Progressing", *true)]
    resource = {"spec": {"numberOfInstances": 2, **spec}, "status": {"conditions": conditions}}
    return next((stage.task for stage in creation_stages(resource, members) if not stage.is_done), None)


def test_the_stages_follow_the_members():
    assert next_task([]) == "create the first pod"
    assert next_task([MemberRow("demo-0")]) == "start PostgreSQL"
    assert next_task([MemberRow("demo-0")], clone={"cluster": "shop"}) == "copy the data of shop"
    assert next_task([PRIMARY]) == "set up roles and databases"
    assert next_task([PRIMARY], "Ready") == "start the replicas"


def test_a_problem_or_an_existing_cluster_has_no_stages():
    assert next_task([MemberRow("demo-0", trouble="ImagePullBackOff")]) is None
    assert next_task([], "Stalled") is None
    assert next_task([], reason="Updating") is None
