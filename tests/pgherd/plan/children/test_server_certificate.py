"""A cluster's certificate: its creation, its names and its renewal."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.desired.context import Context
from pgherd.desired.pods.security import pod_security, pooler_security
from pgherd.plan.children.server_certificate import MakeCertificate
from pgherd.plan.planner import plan_cluster
from pgjobs.keys import CERTIFICATE_HOSTS, RENEW_AFTER
from tests.pgherd.plan.worlds import LEADER, lines, make_cluster, plan

ON = {"enable_server_certificates": True}
NAMES = ("acid-demo", "acid-demo-repl")
FOR = ",".join(
    f"{name}{end}" for name in NAMES for end in ("", ".pg-demo", ".pg-demo.svc", ".pg-demo.svc.cluster.local")
)


def steps(spec: dict[str, Any] | None = None, options: dict[str, Any] | None = None, **annotations: str) -> list[str]:
    """The steps for a cluster that has the Secret, with these annotations, if any are given."""
    metadata = {"name": "acid-demo-certificate", "labels": {"cluster-name": "acid-demo"}, "annotations": annotations}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {}}
    extra = [secret] if annotations else []
    return lines(
        plan([LEADER], spec=spec or {}, options=ON if options is None else options, extra=extra), "certificate"
    )


def test_the_certificate_is_created_once_for_all_service_names() -> None:
    assert steps() == ["issue a certificate for acid-demo in Secret/acid-demo-certificate (it does not exist)"]
    made = plan([LEADER], spec={}, options=ON)
    [step] = [step for step in made.steps if isinstance(step, MakeCertificate)]
    assert ",".join(step.hosts) == FOR
    assert steps(**{CERTIFICATE_HOSTS: FOR, RENEW_AFTER: "2026-03-02T12:00:01Z"}) == []


def test_the_certificate_is_renewed_early_and_when_names_change() -> None:
    due = "2026-03-02T11:59:59Z"
    assert steps(**{CERTIFICATE_HOSTS: FOR, RENEW_AFTER: due}) == [
        f"issue a certificate for acid-demo in Secret/acid-demo-certificate (renewal has been due since {due})"
    ]
    pooled = {"enableConnectionPooler": True}
    assert steps(pooled, **{CERTIFICATE_HOSTS: FOR, RENEW_AFTER: "2026-04-02T12:00:00Z"}) == [
        "issue a certificate for acid-demo in Secret/acid-demo-certificate (it is for other names)"
    ]


def test_a_foreign_secret_is_left_alone() -> None:
    assert steps(made_by="hand") == [
        "issue a certificate in Secret/acid-demo-certificate is held back: pgherd did not create that Secret. "
        "To fix: name it in spec.tls.secretName, or delete it"
    ]
    assert steps(**{CERTIFICATE_HOSTS: FOR, RENEW_AFTER: "soon"})[0].endswith("(it has no renewal date)")


@pytest.mark.parametrize(
    ("spec", "options"),
    [
        ({}, {}),
        ({"enableServerCertificate": False}, ON),
        ({"tls": {"secretName": "mine"}}, ON),
        ({"tls": {"secretName": ""}}, ON),
    ],
)
def test_none_if_disabled_or_provided_by_the_user(spec: dict[str, Any], options: dict[str, Any]) -> None:
    assert steps(spec, options) == []


CERTIFIED = {"enableServerCertificate": True, "enableConnectionPooler": True}


def groups(ctx: Context) -> list[int | None]:
    """Return the ``fsGroup`` of members and poolers."""
    return [pod_security(ctx).get("fsGroup"), pooler_security(ctx, 100, 101).get("fsGroup")]


@pytest.mark.parametrize(
    ("spec", "options", "group"),
    [
        (CERTIFIED, {}, 103),
        ({}, ON, 103),
        (CERTIFIED | {"spiloFSGroup": 7}, {}, 7),
        (CERTIFIED, {"pod_ids_from_platform": True}, None),
        ({"tls": {"secretName": "mine"}}, ON, None),
        ({}, {}, None),
    ],
)
def test_pods_can_read_the_certificate_without_the_defaults_of_the_chart(
    spec: dict[str, Any], options: dict[str, Any], group: int | None
) -> None:
    assert groups(make_cluster([LEADER], spec=spec, was={}, options=options, had={}).context) == [group, group]


def test_members_that_run_with_the_certificate_and_no_group_are_not_restarted() -> None:
    """The option makes the template of release 0.3.0."""
    cluster = make_cluster([LEADER], spec=CERTIFIED, had={"pod_ids_from_platform": True})
    assert groups(cluster.context) == [None, None]
    assert lines(plan_cluster(cluster), "pods", "rolling update") == []
