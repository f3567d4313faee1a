"""A cluster's certificate: its creation, its names and its renewal."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.plan.children.server_certificate import MakeCertificate
from pgjobs.keys import CERTIFICATE_HOSTS, RENEW_AFTER
from tests.pgherd.plan.worlds import LEADER, lines, plan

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
