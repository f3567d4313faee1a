"""A new cluster gets the safe defaults, and a cluster of 0.4.0 gets those that cut no client off."""

from __future__ import annotations

import pytest

from pgherd.api.configuration.configmap import parse_configmap
from pgherd.desired.patroni.dynamic_configuration import configuration_patch
from pgherd.desired.patroni.spilo_configuration import bootstrap_dcs
from pgherd.desired.server_certificate import makes_certificate
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Impact
from pgjobs.keys import INHERITANCE
from tests.pgherd.plan.worlds import KEY, LEADER, REPLICA, SYNC, context, effects, make_cluster, observed, seeing

BUILT_IN = parse_configmap({})
POOLED = {"enableConnectionPooler": True}
KEPT = '{"defaults":["no-certificate","transaction-pooling"]}'


def new(spec=None, config=BUILT_IN, **around):
    return context(observed([], spec=spec or {}, without="everything", is_plain=True, **around), config)


def of_0_4(spec=None, **around):
    """Return a cluster whose objects have no record, and which is asynchronous."""
    spec = spec or {}
    made = make_cluster([LEADER, REPLICA], spec=spec, **around)
    for kind in ("StatefulSet", "Service"):
        del made.observed.child(kind, KEY.name).metadata.annotations[INHERITANCE]
    return seeing(made, manifest=observed([LEADER, REPLICA], spec=spec, is_plain=True).manifest)


def claim(**annotations):
    metadata = {"name": f"pgdata-{KEY.name}-0", "annotations": annotations}
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata}


def test_a_new_cluster_is_synchronous_from_its_first_start_and_has_a_certificate():
    ctx = new()
    assert bootstrap_dcs(ctx) == {
        "synchronous_mode": True,
        "failsafe_mode": True,
        "postgresql": {"pgherd": {"kept_defaults": []}},
    }
    assert configuration_patch(ctx, {})["postgresql"] == {"pgherd": {"synchronous_timeout": 4}}
    assert makes_certificate(ctx.postgresql, ctx.config)


def test_a_new_cluster_stays_new():
    cluster = make_cluster([LEADER, SYNC], is_plain=True)
    assert cluster.context.inherited.defaults == ()
    assert effects(plan_cluster(cluster)) == []


def test_fields_and_written_options_win():
    ctx = new({"patroni": {"synchronous_mode": False, "failsafe_mode": False}, "enableServerCertificate": False})
    assert configuration_patch(ctx, {}) == {"failsafe_mode": False}
    assert not makes_certificate(ctx.postgresql, ctx.config)
    assert new({"synchronousTimeoutSeconds": 30}).postgresql.spec.synchronous_timeout_seconds == 30
    ctx = context(of_0_4().observed, parse_configmap({"enable_server_certificates": "true"}))
    assert makes_certificate(ctx.postgresql, ctx.config)


def test_standbys_that_the_manifest_names_are_not_replaced():
    ctx = new({"postgresql": {"version": "18", "parameters": {"synchronous_standby_names": "outside"}}})
    assert "synchronous_mode" not in configuration_patch(ctx, {})


def test_a_cluster_of_0_4_becomes_synchronous_without_a_restart():
    cluster = of_0_4()
    made = plan_cluster(cluster)
    assert any(one.startswith("patch dynamic configuration (synchronous_mode, ") for one in effects(made))
    assert {step.impact for step in made.steps} <= {Impact.NONE, Impact.RELOAD}
    ctx = context(cluster.observed, BUILT_IN)
    assert configuration_patch(ctx, {})["failsafe_mode"] is True
    assert not makes_certificate(ctx.postgresql, ctx.config)


@pytest.mark.parametrize(
    ("spec", "kept"),
    [
        ({}, ("no-certificate",)),
        (POOLED, ("no-certificate", "transaction-pooling")),
        ({"patroni": {"synchronous_mode_strict": True}}, ("asynchronous", "no-certificate")),
    ],
)
def test_the_migration_keeps_what_would_cut_clients_off(spec, kept):
    assert of_0_4(spec).context.inherited.defaults == kept


def test_the_claims_get_the_record():
    cluster = of_0_4(POOLED, extra=[claim()])
    assert cluster.statefulset["metadata"]["annotations"][INHERITANCE] == KEPT
    (section,) = (one for one in plan_cluster(cluster).sections if one.concern == "records on claims")
    assert [step.patch for step in section.steps] == [{"metadata": {"annotations": {INHERITANCE: KEPT}}}]


def test_a_cluster_that_is_created_again_on_its_volumes_keeps_its_defaults():
    ctx = new(POOLED, extra=[claim(**{INHERITANCE: KEPT})])
    assert ctx.inherited.record == KEPT


def test_the_record_survives_the_loss_of_one_object():
    cluster = make_cluster([LEADER, SYNC], is_plain=True, without=[f"StatefulSet/{KEY.name}"])
    assert cluster.context.inherited.defaults == ()


@pytest.mark.parametrize(
    ("in_backup", "kept"),
    [([], ()), (["asynchronous", "no-certificate"], ("asynchronous",)), (None, ("transaction-pooling",))],
)
def test_a_recovery_keeps_the_defaults_of_its_backup(in_backup, kept):
    """A backup of 0.4.0 names none."""
    report = {"at": "2026-03-02T11:00:00Z", "kept_defaults": in_backup}
    cluster = make_cluster([LEADER.but(tags={"recovered": report}), SYNC], spec=POOLED, is_plain=True)
    assert cluster.context.inherited.defaults == kept
