"""Mistakes in additional Services, pooler settings, backups, database options and delays are named with their field."""

from __future__ import annotations

import pytest

from pgherd.api.manifest.checks import check_postgresql
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.desired.advice.advice import advice
from pgherd.errors import ManifestError
from tests.pgherd.desired.contexts import configuration, context, manifest

S3 = {"destination": "s3://bucket"}


def errors(**spec):
    try:
        return [str(fault) for fault in check_postgresql(parse_postgresql(manifest(**spec)), configuration())]
    except ManifestError as error:
        return [str(fault) for fault in error.faults]


@pytest.mark.parametrize(
    ("spec", "start"),
    [
        ({"additionalServices": [{"name": "repl"}]}, "additionalServices[0].name: is taken"),
        ({"additionalServices": [{"name": "a"}, {"name": "a"}]}, "additionalServices[1].name: is taken"),
        ({"additionalServices": [{"name": "a" * 60}]}, "additionalServices[0].name: makes a name of more than 63"),
        ({"additionalServices": [{"name": "a", "nodePort": 30000}]}, "additionalServices[0].nodePort: needs the type"),
        ({"additionalServices": [{"name": "a", "labels": {"a": "b c"}}]}, "additionalServices[0].labels[a]: is not"),
        ({"connectionPooler": {"parameters": {"auth_type": "trust"}}}, "connectionPooler.parameters.auth_type: is set"),
        ({"connectionPooler": {"parameters": {"pool_mode": "session"}}}, "connectionPooler.parameters.pool_mode: has"),
        ({"connectionPooler": {"parameters": {"a": "1\nb = 2"}}}, "connectionPooler.parameters.a: has a line break"),
        ({"backup": {"destination": "bucket"}}, "backup.destination: is not a bucket"),
        ({"backup": {"destination": "s3://bucket/../other"}}, "backup.destination: is not a bucket"),
        ({"backup": {"destination": "azure://container"}}, "backup: needs storageAccount"),
        ({"backup": {"secretName": "keys"}}, "backup: has an endpoint or a Secret, but no destination"),
        (
            {"backup": S3 | {"endpoint": "https://key:hunter2@store"}},
            "backup.endpoint: is not an HTTP or HTTPS address",
        ),
        ({"backup": S3, "env": [{"name": "WALG_S3_PREFIX", "value": "x"}]}, "env[0].name: says where the archive is"),
        ({"backup": {"copy": {"secretName": "keys"}}}, "backup.copy.destination: is required"),
        ({"backup": {"copy": {"destination": "azure://far"}}}, "backup.copy: needs storageAccount"),
        ({"backup": S3 | {"copy": S3}}, "backup.copy.destination: overlaps with the first archive"),
        ({"backup": {"copy": S3}, "env": [{"name": "COPY_AWS_REGION"}]}, "env[0].name: says where the copy is"),
        ({"databaseOptions": {"a": {"icuLocale": "de_DE"}}}, "databaseOptions.a.icuLocale: is not a language tag"),
        ({"databaseOptions": {"a": {"initSql": ["SELECT 'hunter2'"]}}}, "databaseOptions.a.initSql[0]: must be"),
        ({"databaseOptions": {"a": {"initSql": [{}]}}}, "databaseOptions.a.initSql[0]: needs exactly one source"),
        ({"standby": {"standby_host": "a", "delay": "4"}}, "standby.delay: is not a delay"),
        ({"standby": {"standby_host": "a", "delay": "4h"}, "numberOfInstances": 2}, "numberOfInstances: must be 1"),
    ],
)
def test_an_error_names_its_field(spec, start):
    (error,) = errors(**spec)
    assert error.startswith(f"spec.{start}")
    assert "hunter2" not in error


@pytest.mark.parametrize(
    ("spec", "start"),
    [
        ({"databaseOptions": {"typo": {}}}, "databaseOptions.typo: is skipped"),
        ({"clientCertificates": {"a": {}}}, "clientCertificates: is skipped: the cluster has no CA"),
        ({"clientCertificates": {"postgres": {}}, "enableServerCertificate": True}, "clientCertificates.postgres: is"),
        ({"connectionPooler": {"sidecar": True, "podLabels": {}}}, "connectionPooler.podLabels: has no effect"),
        ({"backup": {"schedule": "daily"}}, "backup.schedule: cannot be used for BACKUP_SCHEDULE"),
    ],
)
def test_a_field_without_effect_gets_a_warning(spec, start):
    assert [one for one in advice(context(manifest(**spec))) if one.message.startswith(f"spec.{start}")]
