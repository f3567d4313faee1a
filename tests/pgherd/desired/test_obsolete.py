"""Disabling a feature deletes its objects and no desired ones."""

from __future__ import annotations

from hypothesis import given

from pgherd.desired.children import desired_children
from pgherd.desired.context import Context
from pgherd.desired.obsolete import obsolete_children
from tests.pgherd.desired.combinations import combinations
from tests.pgherd.desired.contexts import context, manifest

ON = {
    "enableBackupProof": True,
    "enableConnectionPooler": True,
    "enableLogicalBackup": True,
    "enableReplicaConnectionPooler": True,
}


def names(ctx: Context) -> list[tuple[str, str]]:
    return [(one.kind, one.name) for one in obsolete_children(ctx)]


def test_all_features_off() -> None:
    assert names(context()) == [
        ("CronJob", "acid-demo-backup-proof"),
        ("CronJob", "logical-backup-acid-demo"),
        ("Service", "acid-demo-pooler"),
        ("Deployment", "acid-demo-pooler"),
        ("PodDisruptionBudget", "acid-demo-pooler"),
        ("Secret", "acid-demo-pooler-u"),
        ("Service", "acid-demo-pooler-repl"),
        ("Deployment", "acid-demo-pooler-repl"),
        ("PodDisruptionBudget", "acid-demo-pooler-repl"),
        ("Secret", "acid-demo-pooler-repl-u"),
        ("Secret", "pooler.acid-demo.credentials.postgresql.acid.zalan.do"),
    ]


def test_all_features_on() -> None:
    assert names(context(manifest(**ON))) == []


def test_a_person_s_role_keeps_the_secret_that_the_poolers_had() -> None:
    ctx = context(manifest(users={"pooler": []}))
    assert [name for kind, name in names(ctx) if kind == "Secret" and "credentials" in name] == []


def test_created_objects_carry_the_labels_that_their_removal_needs() -> None:
    """Including an inherited label and labels of the configuration."""
    options = {"cluster_labels": {"a": "b"}, "inherited_labels": ["env"]}
    metadata = {"labels": {"env": "prod"}}
    made = {
        (child["kind"], child["metadata"]["name"]): child["metadata"]["labels"]
        for child in desired_children(context(manifest(metadata=metadata, **ON), options))
    }
    going = obsolete_children(context(manifest(metadata=metadata), options))
    assert len(going) == 11
    for one in going:
        assert one.labels.items() <= made[one.kind, one.name].items()


@given(combinations())
def test_nothing_is_both_desired_and_obsolete(ctx: Context) -> None:
    desired = {(child["kind"], child["metadata"]["name"]) for child in desired_children(ctx)}
    assert desired.isdisjoint(names(ctx))
