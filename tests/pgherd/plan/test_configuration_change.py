"""The effect of each kind of configuration change on a cluster."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.api.duration import parse_duration
from pgherd.plan.configuration_change import RENAMED, Disruption, consequence
from tests.pgherd.desired.contexts import context, manifest

POOLED = {"enableConnectionPooler": True}


def undergone(options: dict[str, Any], spec: dict[str, Any] | None = None, had: dict[str, Any] | None = None) -> Any:
    resource = manifest(**(spec or {}))
    return consequence(context(resource, had), context(resource, options))


@pytest.mark.parametrize(
    ("options", "spec", "undergoes"),
    [
        ({"resync_period": "1h", "workers": 3}, {}, Disruption.NOTHING),
        ({"docker_image": "other:1"}, {}, Disruption.ROLLING_UPDATE),
        ({"docker_image": "other:1"}, {"dockerImage": "own:1"}, Disruption.NOTHING),
        ({"docker_image": "other:1", "enable_lazy_spilo_upgrade": True}, {}, Disruption.LATER),
        ({"pod_terminate_grace_period": "7m"}, {}, Disruption.ROLLING_UPDATE),
        ({"enable_master_load_balancer": True}, {}, Disruption.OBJECTS),
        ({"enable_master_load_balancer": True}, {"enableMasterLoadBalancer": False}, Disruption.NOTHING),
        ({"enable_patroni_failsafe_mode": True}, {}, Disruption.RELOAD),
        ({"connection_pooler_image": "pooler:9"}, POOLED, Disruption.POOLER),
        ({"connection_pooler_image": "pooler:9"}, {}, Disruption.NOTHING),
        ({"pod_environment_secret": "missing"}, {}, Disruption.REFUSED),
        ({"pod_security_restricted": True}, {}, Disruption.ROLLING_UPDATE),
        ({"pod_security_restricted": True}, {"podSecurityRestricted": False}, Disruption.NOTHING),
        ({"pod_security_restricted": True}, {"spiloRunAsUser": 0}, Disruption.REFUSED),
        ({"default_cpu_request": "200m"}, {}, Disruption.RESIZE),
        ({"default_cpu_request": "200m"}, {"resources": {"requests": {"cpu": "300m"}}}, Disruption.NOTHING),
    ],
)
def test_effects_on_a_cluster(options: dict[str, Any], spec: dict[str, Any], undergoes: Disruption) -> None:
    found = undergone(_typed(options), spec)
    assert found.undergoes is undergoes, found
    assert bool(found.faults) is (undergoes is Disruption.REFUSED)
    assert bool(found.changes) is (undergoes not in (Disruption.NOTHING, Disruption.REFUSED))


def _typed(options: dict[str, Any]) -> dict[str, Any]:
    """Durations of the configuration are typed values here."""
    durations = ("resync_period", "pod_terminate_grace_period")
    return {key: parse_duration(value) if key in durations else value for key, value in options.items()}


def test_changes_name_paths_and_no_values() -> None:
    found = undergone({"docker_image": "other:1"})
    assert found.changes == ("StatefulSet/acid-demo: spec.template.spec.containers.postgres.image",)


def test_an_added_or_removed_child_is_reported() -> None:
    prefix = {"logical_backup_job_prefix": "dump-"}
    found = undergone(prefix, {"enableLogicalBackup": True})
    assert found.undergoes is Disruption.OBJECTS
    assert set(found.changes) == {"CronJob/dump-acid-demo: new", "CronJob/logical-backup-acid-demo: removed"}


def test_a_cluster_that_could_not_be_built_before_is_all_new() -> None:
    found = undergone({}, had={"pod_environment_secret": "missing"})
    assert found.undergoes is not Disruption.REFUSED
    assert "StatefulSet/acid-demo: new" in found.changes


def test_the_same_configuration_has_no_effect() -> None:
    found = undergone({})
    assert (found.undergoes, found.changes, found.faults) == (Disruption.NOTHING, (), ())


def test_an_adopted_cluster_ignores_the_option_for_restricted_pods() -> None:
    before, after = (context(manifest(), {"pod_security_restricted": on}, taken_over=True) for on in (False, True))
    assert consequence(before, after).undergoes is Disruption.NOTHING


def test_secrets_with_other_names_keep_their_passwords() -> None:
    found = undergone({"secret_name_template": "{cluster}.{username}.login"})
    assert found.undergoes is Disruption.ROLLING_UPDATE
    previous = "postgres.acid-demo.credentials.postgresql.acid.zalan.do"
    assert f"Secret/acid-demo.postgres.login: replaces {previous}, which stays" in found.changes
    assert not [change for change in found.changes if change.endswith((": new", ": removed"))]
    assert found.notes == (RENAMED,)
