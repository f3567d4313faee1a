"""The credential Secrets that are deleted with a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.observed import Observed
from pgherd.planning.passes import plan_tear_down
from pgjobs.keys import APPLIED, SECRET_CLUSTER
from tests.pgherd.controllers.told import events_of
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.credential_secrets import ACROSS, APP, CONTROLLER, SHOP, TEMPLATE, claimed, secret
from tests.pgherd.plan.worlds import LEADER, NOW, deleted, effects, observed, plan


def end(seen: Observed, **options: Any) -> tuple[list[str], str]:
    """The deleted Secrets and the final message; nothing else of the cluster remains."""
    seen = replace(seen, instances=(), children={"Secret": seen.children.get("Secret", {})})
    config = configuration(**options)
    told: list[str] = []
    while True:
        made = plan_tear_down(seen, config, NOW).plan
        going = [step for step in made.effects if step.describe().startswith("delete ")]
        if not going:
            (release,) = made.effects
            return told, release.reason
        told += [f"{step.describe()} in {step.namespace}" for step in going]  # type: ignore[attr-defined]
        gone = {(step.namespace, step.name) for step in going}  # type: ignore[attr-defined]
        left = {
            place: one
            for place, one in seen.children["Secret"].items()
            if (one.metadata.namespace, one.metadata.name) not in gone
        }
        seen = replace(seen, children={"Secret": left})


SYSTEM = ["Secret/" + TEMPLATE.format(role) for role in ("postgres", "standby")]
OWN = [f"delete {name} in pg-demo" for name in SYSTEM]


def test_a_secret_in_another_namespace_is_deleted_with_its_cluster() -> None:
    seen = observed([LEADER], spec={"users": {"shop.reader": []}}, options=ACROSS, metadata=deleted())
    told, word = end(seen, **ACROSS)
    assert sorted(told) == sorted([*OWN, f"delete {SHOP} in shop"])
    assert word == "all children are gone"


@pytest.mark.parametrize(
    ("theirs", "why"),
    [
        (claimed("other/acid-demo"), "it belongs to cluster other/acid-demo"),
        (
            secret("shop.reader", namespace="shop", labels={"cluster-name": "acid-demo"}),
            "no annotation pgherd.io/cluster says that it belongs to this cluster",
        ),
    ],
    ids=["of another", "without owner"],
)
def test_a_secret_in_another_namespace_stays_unless_it_is_certainly_ours(theirs: Mapping[str, Any], why: str) -> None:
    seen = observed(
        [LEADER],
        spec={"users": {"shop.reader": []}},
        was={},
        options=ACROSS,
        had={},
        extra=[theirs],
        metadata=deleted(),
    )
    told, word = end(seen, **ACROSS)
    assert sorted(told) == sorted(OWN)
    assert word == f"all children are gone; Secret shop/{TEMPLATE.format('shop.reader')} stays: {why}"


def test_a_local_secret_of_a_cluster_with_the_same_name_stays() -> None:
    """Clusters ``pg-demo/acid-demo`` and ``other/acid-demo``; the latter has a user ``pg-demo.reader``."""
    labels = {"cluster-name": "acid-demo"}
    here = secret("pg-demo.reader", labels=labels, annotations={SECRET_CLUSTER: "other/acid-demo"})
    by_reference = secret("pg-demo.writer", labels=labels)
    prepared = secret("shop-owner-user", labels=labels)
    removed = secret("former", labels=labels)
    extra = [here, by_reference, prepared, removed]
    seen = observed([LEADER], options=ACROSS, extra=extra, metadata=deleted())
    told, word = end(seen, **ACROSS)
    assert sorted(told) == sorted([*OWN, f"delete Secret/{TEMPLATE.format('former')} in pg-demo"])
    doubt = "stays: it may belong to a cluster of the same name in another namespace"
    assert word.split("; ") == [
        "all children are gone",
        f"Secret pg-demo/{TEMPLATE.format('pg-demo.reader')} stays: it belongs to cluster other/acid-demo",
        f"Secret pg-demo/{TEMPLATE.format('pg-demo.writer')} {doubt}",
        f"Secret pg-demo/{TEMPLATE.format('shop-owner-user')} {doubt}",
    ]


def test_without_the_option_all_local_secrets_belong_to_this_cluster() -> None:
    dotted = secret("pg-demo.writer", labels={"cluster-name": "acid-demo"})
    told, word = end(observed([LEADER], extra=[dotted], metadata=deleted()))
    assert sorted(told) == sorted([*OWN, f"delete Secret/{TEMPLATE.format('pg-demo.writer')} in pg-demo"])
    assert word == "all children are gone"


def test_unreadable_secrets_are_reported_at_the_end() -> None:
    seen = observed([LEADER], options=ACROSS, metadata=deleted())
    seen = replace(seen, unread={f"Secret shop/{TEMPLATE.format('shop.reader')}": "forbidden"})
    told, word = end(seen, **ACROSS)
    assert told == OWN
    assert word.endswith(f"; Secret shop/{TEMPLATE.format('shop.reader')} stays: it cannot be read (forbidden)")


def test_a_kept_secret_causes_an_event() -> None:
    seen = observed([], metadata=deleted(), without="everything")
    assert events_of(plan_tear_down(seen, configuration(), NOW).plan) == []
    left = replace(seen, unread={"Secret shop/a": "forbidden"})
    assert events_of(plan_tear_down(left, configuration(), NOW).plan) == [
        "Warning Delete all children are gone; Secret shop/a stays: it cannot be read (forbidden)"
    ]


def controlled(role: str, **labels: str) -> dict[str, Any]:
    """Return a Secret of another controller, which pgherd has already labelled."""
    written = {"f:metadata": {"f:annotations": {f"f:{APPLIED}": {}}}}
    return secret(
        role,
        labels={"cluster-name": "acid-demo", **labels},
        annotations={SECRET_CLUSTER: "pg-demo/acid-demo", APPLIED: "1"},
        ownerReferences=[CONTROLLER],
        managedFields=[{"manager": "pgherd", "operation": "Apply", "fieldsV1": written}],
    )


def test_a_secret_of_another_controller_stays() -> None:
    told, word = end(observed([LEADER], spec={"users": {"app": []}}, extra=[controlled("app")], metadata=deleted()))
    assert told == OWN
    assert word.endswith(f"{TEMPLATE.format('app')} stays: ExternalSecret/vault controls it")


def test_the_controller_of_the_cluster_itself_keeps_no_secret() -> None:
    """Children inherit the cluster's owners."""
    metadata = {**deleted(), "ownerReferences": [CONTROLLER]}
    told, _ = end(observed([LEADER], spec={"users": {"app": []}}, extra=[controlled("app")], metadata=metadata))
    assert f"delete {APP} in pg-demo" in told


def test_a_secret_of_another_controller_outlives_the_pooler() -> None:
    theirs = controlled("pooler", application="db-connection-pooler")
    made = plan([LEADER], was={"enableConnectionPooler": True}, extra=[theirs])
    assert f"delete Secret/{TEMPLATE.format('pooler')}" not in effects(made)
