"""A temporary clone keeps the source's fields that its data and pod need."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from pgherd.api.manifest.spec import PostgresqlSpec
from pgherd.client.recovery.restore import restore_manifest
from pgherd.client.recovery.temporary_clone import (
    OMITTED_FIELDS,
    clone_manifest,
    require_refreshable,
    with_logins,
    writable,
)
from pgherd.errors import PgherdError
from tests.pgherd.desired.contexts import manifest

NOW = datetime(2026, 3, 2, 12, tzinfo=UTC)


def test_every_field_is_copied_unless_it_is_listed_as_omitted() -> None:
    source = manifest(
        tolerations=[{"key": "a", "operator": "Exists"}],
        users={"app": []},
        init_containers=[{"name": "a", "image": "b"}],
        aFieldOfTomorrow=1,
    )
    spec = clone_manifest(source, NOW, "acid-demo-look", NOW)["spec"]
    assert {"tolerations", "init_containers", "aFieldOfTomorrow", "volume", "clone"} <= spec.keys()
    assert "users" not in spec


def test_omitted_settings_are_real_fields() -> None:
    assert {field.alias or name for name, field in PostgresqlSpec.model_fields.items()} >= OMITTED_FIELDS


def test_a_copy_keeps_its_secrets_in_its_own_namespace() -> None:
    source = manifest(preparedDatabases={"shop": {"defaultUsers": True, "secretNamespace": "apps"}, "plain": None})
    restored = restore_manifest(source, NOW, "acid-demo-then")["spec"]
    assert restored["preparedDatabases"] == {"shop": {"defaultUsers": True}, "plain": None}


def test_no_copy_inherits_slots_or_the_permission_to_run_jobs() -> None:
    source = manifest(patroni={"ttl": 40, "slots": {"debezium": {"type": "physical"}}}, enableScheduledJobs=True)
    restored = restore_manifest(source, NOW, "acid-demo-then")["spec"]
    assert restored["patroni"] == {"ttl": 40}
    for spec in (restored, clone_manifest(source, NOW, "acid-demo-look", NOW)["spec"]):
        assert "debezium" not in str(spec)
        assert "enableScheduledJobs" not in spec
    assert "slots" in source["spec"]["patroni"]


def test_a_clone_for_applications_declares_the_roles_and_databases_of_its_source() -> None:
    source = manifest(users={"app": []}, preparedDatabases={}, usersWithSecretRotation=["app"])
    spec = with_logins(clone_manifest(source, NOW, "pr-1", NOW), source)["spec"]
    assert (spec["users"], spec["preparedDatabases"]) == ({"app": []}, {"acid_demo": {}})
    assert "usersWithSecretRotation" not in spec


def test_only_a_writable_temporary_clone_of_the_same_source_is_refreshed() -> None:
    clone = clone_manifest(manifest(), NOW, "pr-1", NOW)
    require_refreshable(writable(clone), "acid-demo")
    for cluster, source, reason in (
        (manifest(), "acid-demo", "is not a temporary clone"),
        (restore_manifest(manifest(), NOW, "restored"), "acid-demo", "is not a temporary clone"),
        (writable(clone), "pr-1", "is a clone of acid-demo, not of pr-1"),
        (clone, "acid-demo", "is a read-only clone"),
    ):
        with pytest.raises(PgherdError, match=reason):
            require_refreshable(cluster, source)
