"""Warnings about a valid manifest appear once, with the field, the consequence and the fix."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.crd_form import default_configuration, overridden
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.checks import check_postgresql
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.desired.advice.advice import advice
from pgherd.desired.context import Credential
from pgherd.facts.named_objects import InfrastructureRole
from pgherd.facts.secret import Secret
from tests.pgherd.api.manifests import minimal
from tests.pgherd.desired.contexts import context

CONFIG = overridden(default_configuration(), {"teams_api.enable_teams_api": False})


def warnings(document: dict[str, Any], config: OperatorConfiguration) -> list[tuple[str, str]]:
    """Return the path and message of each warning of ``pgherd validate``."""
    result = validate_object(Document(document, {}), config)
    assert result.faults == ()
    return [(fault.path, str(fault)) for fault in (*result.skipped, *result.warnings)]


def test_the_minimal_manifest_has_no_warnings() -> None:
    assert warnings(minimal(), CONFIG) == []


CONTAINER = {"name": "a", "image": "b"}
VOLUME = {"name": "a", "mountPath": "/a", "volumeSource": {"emptyDir": {}}}


@pytest.mark.parametrize(
    ("spec", "options", "path"),
    [
        ({"postgresql": {"version": "14"}}, {}, "spec.postgresql.version"),
        ({"postgresql": {"version": "13"}}, {"docker_image": "pgherd/postgres"}, "spec.postgresql.version"),
        ({"postgresql": {"version": "18"}, "dockerImage": "mirror/spilo-17:4.0-p2"}, {}, "spec.postgresql.version"),
        ({"users": {"zalando": [], "postgres": []}}, {}, "spec.users.postgres"),
        ({"users": {"zalando": [], "pooler": []}, "enableConnectionPooler": True}, {}, "spec.users.pooler"),
        ({"users": {"zalando": [], "admin": []}}, {}, "spec.users.admin"),
        ({"databases": {"foo": "unknown"}}, {}, "spec.databases.foo"),
        ({"env": [{"name": "BACKUP_NUM_TO_RETAIN", "value": "2 weeks"}]}, {}, "spec.env[0].value"),
        ({"env": [{"name": "BACKUP_NUM_TO_RETAIN", "value": "0"}]}, {}, "spec.env[0].value"),
        ({"env": [{"name": "COPY_BACKUP_NUM_TO_RETAIN", "value": "0"}]}, {}, "spec.env[0].value"),
        (
            {"env": [{"name": "A", "value": "a"}, {"name": "BACKUP_SCHEDULE", "value": "daily"}]},
            {},
            "spec.env[1].value",
        ),
        ({"databases": {"1foo": "zalando"}}, {}, "spec.databases.1foo"),
        ({"preparedDatabases": {"1b": {}}}, {}, "spec.preparedDatabases.1b"),
        ({"preparedDatabases": {"a": {"schemas": {"x y": {}}}}}, {}, 'spec.preparedDatabases.a.schemas["x y"]'),
        ({"preparedDatabases": {"a": {"secretNamespace": "b"}}}, {}, "spec.preparedDatabases.a.secretNamespace"),
        ({"connectionPooler": {"schema": "a-b"}}, {}, "spec.connectionPooler.schema"),
        ({"connectionPooler": {"schema": "pg_mine"}}, {}, "spec.connectionPooler.schema"),
        ({"usersWithSecretRotation": ["unknown"]}, {}, "spec.usersWithSecretRotation[0]"),
        ({"numberOfInstances": 1}, {"min_instances": 2}, "spec.numberOfInstances"),
        ({"numberOfInstances": 5}, {"max_instances": 2}, "spec.numberOfInstances"),
        ({"standby": {"standby_host": "a"}}, {}, "spec.numberOfInstances"),
        (
            {"numberOfInstances": 1, "patroni": {"synchronous_mode": True, "synchronous_mode_strict": True}},
            {},
            "spec.patroni.synchronous_mode_strict",
        ),
        (
            {"patroni": {"synchronous_mode": False, "synchronous_mode_strict": True}},
            {},
            "spec.patroni.synchronous_mode_strict",
        ),
        ({"resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "500m"}}}, {}, "spec.resources.limits.cpu"),
        ({"volume": {"size": "1Gi", "iops": 4000}}, {}, "spec.volume.iops"),
        ({"volume": {"size": "1Gi", "iops": 1}}, {"kubernetes.storage_resize_mode": "mixed"}, "spec.volume.iops"),
        ({"additionalVolumes": [VOLUME, VOLUME | {"name": "b"}]}, {}, "spec.additionalVolumes[1].mountPath"),
        (
            {"additionalVolumes": [VOLUME | {"mountPath": "/home/postgres/pgdata"}]},
            {},
            "spec.additionalVolumes[0].mountPath",
        ),
        (
            {"additionalVolumes": [VOLUME | {"targetContainers": ["all", "postgres"]}]},
            {},
            "spec.additionalVolumes[0].targetContainers",
        ),
        ({"sidecars": [CONTAINER, CONTAINER]}, {}, "spec.sidecars[1].name"),
        ({"env": [{"name": "pgversion", "value": "1"}]}, {}, "spec.env[0].name"),
        ({"connectionPooler": {"user": "postgres"}}, {}, "spec.connectionPooler.user"),
        ({"clone": {"cluster": ""}}, {}, "spec.clone"),
        ({"clone": {"cluster": "a", "s3_secret_access_key": "b"}}, {}, "spec.clone.s3_secret_access_key"),
        (
            {"numberOfInstances": 1, "standby": {"s3_wal_path": "a", "standby_port": "1"}},
            {},
            "spec.standby.standby_port",
        ),
        ({"tls": {"secretName": ""}}, {}, "spec.tls"),
        ({"tls": {"secretName": "a", "caSecretName": "b"}}, {}, "spec.tls.caSecretName"),
        ({"streams": [{"applicationId": "a", "database": "none", "tables": {}}]}, {}, "spec.streams[0].database"),
        ({"useLoadBalancer": True}, {}, "spec.useLoadBalancer"),
        ({"init_containers": [CONTAINER]}, {}, "spec.init_containers"),
    ],
)
def test_manifests_with_warnings(spec: dict[str, Any], options: dict[str, Any], path: str) -> None:
    config = overridden(CONFIG, options)
    assert [place for place, _ in warnings(minimal(**spec), config)] == [path]
    assert check_postgresql(parse_postgresql(minimal(**spec)), config) == []


def test_an_old_version_that_the_default_image_lacks() -> None:
    _, (_, said) = warnings(minimal(postgresql={"version": "13"}), CONFIG)
    assert f"is not in the image {CONFIG.docker_image}" in said
    assert "pgherd/postgres" in said


ENVELOPE = {"name": "WALG_ENVELOPE_PGP_KEY", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}


@pytest.mark.parametrize(
    ("variables", "said"),
    [
        ([{"name": "GCS_ENCRYPTION_KEY", "value": "a secret key"}], []),
        ([{"name": "WALG_S3_SSE_C", "value": "a short secret"}], ["spec.env[1].value"]),
        ([{"name": "S3_RETENTION_PERIOD", "value": "86400"}, ENVELOPE], ["spec.env[2].value", "spec.env[1].value"]),
    ],
)
def test_a_protection_of_the_archive_that_is_not_supported(variables: list[dict[str, Any]], said: list[str]) -> None:
    document = minimal(env=[{"name": "WAL_S3_BUCKET", "value": "wal"}, *variables])
    found = warnings(document, CONFIG)
    assert [path for path, _ in found] == said
    assert [path for path, _ in warnings(minimal(env=[ENVELOPE]), CONFIG)] == ["spec.env[0].value"]
    assert "secret" not in str(found)


KMS = {"WALG_S3_SSE_KMS_ID": "arn"}


@pytest.mark.parametrize(
    ("variables", "destination", "is_refused"),
    [
        ({}, "s3://far", False),
        ({"WALG_S3_SSE": "AES256"}, "gs://far", False),
        (KMS, "s3://far", True),
        ({"WALG_S3_SSE": "aws:kms"}, "s3://far", True),
        ({"WALG_S3_SSE_C": "k" * 32}, "s3://far", True),
        ({**KMS, "COPY_WALG_S3_SSE": "AES256"}, "s3://far", True),
        ({**KMS, "COPY_WALG_S3_SSE_KMS_ID": "other"}, "s3://far", False),
        ({**KMS, "COPY_WALG_S3_SSE_KMS_ID": "other"}, "gs://far", True),
        ({**KMS, "WALG_LIBSODIUM_KEY": "k" * 32}, "gs://far", False),
        ({**KMS, "WALG_LIBSODIUM_KEY": "k" * 32, "PGARCHIVE_EARLIER_KEY_0": "none"}, "gs://far", True),
        ({**KMS, "COPY_PGARCHIVE_WITHOUT_KEY": "true"}, "gs://far", False),
    ],
)
def test_a_second_store_needs_a_key_like_the_first(
    variables: dict[str, str], destination: str, is_refused: bool
) -> None:
    env = [{"name": name, "value": value} for name, value in variables.items()]
    document = minimal(env=env, backup={"destination": "s3://near", "copy": {"destination": destination}})
    assert [path for path, _ in warnings(document, CONFIG)] == ["spec.backup.copy"] * is_refused


def test_a_directory_that_the_operators_bucket_overrides() -> None:
    config, directory = (
        overridden(CONFIG, {"aws_or_gcp.wal_s3_bucket": "wal"}),
        {"name": "WALG_FILE_PREFIX", "value": "/mnt/a"},
    )
    assert [path for path, _ in warnings(minimal(env=[directory]), config)] == ["variable WALG_FILE_PREFIX of the pods"]
    assert warnings(minimal(env=[directory, {"name": "WAL_S3_BUCKET", "value": ""}]), config) == []


def test_a_password_with_a_line_end_is_named_without_the_password() -> None:
    """``echo secret | base64`` adds one."""
    ctx = context(minimal())
    typed = Credential(username="zalando", password=Secret("secret\n"))
    ctx = replace(
        ctx,
        credentials={**ctx.credentials, "zalando": typed},
        infrastructure_roles={"robot": InfrastructureRole(password=Secret("secret\r\n"))},
    )
    messages = [warning.message for warning in advice(ctx) if warning.reason == "PasswordLineEnd"]
    assert [message.partition(":")[0] for message in messages] == [
        "Secret/zalando.acid-minimal-cluster.credentials.postgresql.acid.zalan.do data.password",
        "infrastructure role robot",
    ]
    assert not any("secret" in message.partition(":")[2] for message in messages)


@pytest.mark.parametrize(
    ("length", "spec", "longest"),
    [
        (57, {"enableConnectionPooler": True}, 52),
        (56, {"enableConnectionPooler": True}, None),
        (52, {"enableReplicaConnectionPooler": True}, 51),
        (51, {"enableReplicaConnectionPooler": True}, None),
    ],
)
def test_names_that_are_too_long_for_poolers(length: int, spec: dict[str, Any], longest: int | None) -> None:
    document = Document(minimal(**spec) | {"metadata": {"name": "a" * length}}, {})
    sentences = [str(fault) for fault in validate_object(document, CONFIG, created=True).warnings]
    assert len(sentences) == (longest is not None)
    assert all(text.endswith(f"use at most {longest} characters in a new cluster") for text in sentences)


def test_a_misspelt_owner_is_named_with_the_role_that_was_meant() -> None:
    manifest = minimal(users={"shop": []}, databases={"shop": "shpo"})
    sentence = (
        "spec.databases.shop: the owner is not a role of this cluster (is shpo); "
        "did you mean shop? Otherwise add shpo to spec.users"
    )
    assert warnings(manifest, default_configuration()) == [("spec.databases.shop", sentence)]
    elsewhere = parse_configmap({"infrastructure_roles_secret_name": "roles"})
    assert warnings(manifest, elsewhere) == [("spec.databases.shop", sentence)]


def test_owners_from_other_sources_cause_no_warning() -> None:
    config = parse_configmap({"infrastructure_roles_secret_name": "roles"})
    assert warnings(minimal(databases={"foo": "stranger"}), config) == []
    assert warnings(minimal(preparedDatabases={"a": {}}, databases={"foo": "a_owner"}), CONFIG) == []


@pytest.mark.parametrize(
    ("schema", "settings", "is_warned"),
    [
        ("public", {}, True),
        ("data", {}, False),
        ("pg_catalog", {}, False),
        ("public", {"search_path": "public"}, False),
    ],
)
def test_an_extension_outside_the_search_path(schema: str, settings: dict[str, str], is_warned: bool) -> None:
    prepared = {"prod": {"defaultUsers": True, "extensions": {"unaccent": schema}}}
    ctx = context(minimal(preparedDatabases=prepared, userOptions={"prod_owner_user": {"settings": settings}}))
    said = [one.message for one in advice(ctx) if one.reason == "SchemaNotSearched"]
    assert ["extensions.unaccent" in text and "choose data" in text for text in said] == [True] * is_warned
