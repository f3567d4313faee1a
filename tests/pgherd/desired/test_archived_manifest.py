"""The archive's manifest has no secret, and is otherwise complete."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.client.recovery.archive_pod import minimal_manifest
from pgherd.desired.archived_manifest import ArchivedManifest, archived_manifest
from pgherd.facts.redaction import LAST_APPLIED

SECRET = "hunter2xyz"
FROM_SECRET = {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "tokens", "key": "api"}}}


def archived(metadata: dict[str, Any] | None = None, **spec: Any) -> ArchivedManifest:
    manifest = minimal_manifest("prod", "acid-shop", spec)
    result = archived_manifest(parse_postgresql({**manifest, "metadata": manifest["metadata"] | (metadata or {})}))
    assert SECRET not in json.dumps(result.document)
    parse_postgresql(result.manifest)
    return result


def parameters(**values: str) -> dict[str, Any]:
    return {"postgresql": {"version": "18", "parameters": {k.replace("__", "."): v for k, v in values.items()}}}


def sidecar(**fields: Any) -> dict[str, Any]:
    return {"sidecars": [{"name": "agent", "image": "agent:1", **fields}]}


@pytest.mark.parametrize(
    ("spec", "withheld"),
    [
        ({"env": [{"name": "WALG_LIBSODIUM_KEY", "value": SECRET}]}, "spec.env[WALG_LIBSODIUM_KEY]"),
        ({"env": [{"name": "ANYTHING", "value": SECRET}]}, "spec.env[ANYTHING]"),
        ({"env": [{"name": "AWS_ENDPOINT", "value": f"https://me:{SECRET}@store"}]}, "spec.env[AWS_ENDPOINT]"),
        (sidecar(env=[{"name": "DSN", "value": SECRET}]), "spec.sidecars[agent]"),
        (sidecar(command=["agent", SECRET]), "spec.sidecars[agent]"),
        ({"initContainers": [{"name": "setup", "image": "a:1", "args": [SECRET]}]}, "spec.initContainers[setup]"),
        ({"livenessProbe": {"exec": {"command": ["check", SECRET]}}}, "spec.livenessProbe"),
        ({"podAnnotations": {"checks": SECRET}}, "spec.podAnnotations.checks"),
        (parameters(primary_conninfo=f"host=a passfile={SECRET}"), "spec.postgresql.parameters.primary_conninfo"),
        (parameters(archive_command=f"send {SECRET}"), "spec.postgresql.parameters.archive_command"),
        ({"userOptions": {"app": {"settings": {"app.jwt": SECRET}}}}, 'spec.userOptions.app.settings["app.jwt"]'),
        ({"podAnnotations": {"prometheus.io/path": f"/m?t={SECRET}"}}, 'spec.podAnnotations["prometheus.io/path"]'),
        ({"podAnnotations": {"prometheus.io/param_t": SECRET}}, 'spec.podAnnotations["prometheus.io/param_t"]'),
        (parameters(app__jwt=SECRET), 'spec.postgresql.parameters["app.jwt"]'),
        (
            {"masking": {"shop": {"tables": {"people": {"nick": {"sql": f"md5(nick || '{SECRET}')"}}}}}},
            "spec.masking.shop.tables.people.nick",
        ),
        ({"databaseOptions": {"shop": {"initSql": [{"sql": SECRET}]}}}, "spec.databaseOptions.shop.initSql"),
        (
            {"additionalVolumes": [{"name": "v", "mountPath": "/v", "volumeSource": {"csi": {"driver": SECRET}}}]},
            "spec.additionalVolumes[v]",
        ),
    ],
)
def test_what_may_be_a_secret_is_withheld_and_named(spec: dict[str, Any], withheld: str) -> None:
    assert archived(**spec).withheld == [withheld]


def test_the_sources_of_the_data_and_the_records_of_tools_are_left_out() -> None:
    result = archived(
        {"annotations": {LAST_APPLIED: SECRET, "note": SECRET}, "labels": {"team": "shop"}, "uid": "a"},
        clone={"cluster": "acid-old", "timestamp": "latest", "s3_secret_access_key": SECRET},
        standby={"standby_host": SECRET},
    )
    assert result.manifest == {
        **minimal_manifest("prod", "acid-shop", {}),
        "metadata": {"name": "acid-shop", "namespace": "prod", "labels": {"team": "shop"}},
    }
    assert result.withheld == ["metadata.annotations.note"]


def test_a_withheld_value_opens_nothing() -> None:
    rules = [f'host all all all ldap ldapserver=a ldapbindpasswd="{SECRET} b" ldapbasedn=c', "host all all all reject"]
    service = {"name": "edge", "type": "LoadBalancer", "annotations": {"private": SECRET}}
    spec = archived(
        patroni={"pg_hba": rules},
        enableMasterLoadBalancer=True,
        masterServiceAnnotations={"private": SECRET},
        additionalServices=[service],
    ).manifest["spec"]
    assert spec["patroni"]["pg_hba"][1:] == rules[1:]
    assert spec["patroni"]["pg_hba"][0].startswith("host all all all ldap ldapserver=a ldapbindpasswd=")
    assert (spec["enableMasterLoadBalancer"], spec["additionalServices"]) == (False, [])


@pytest.mark.parametrize(
    ("options", "kept"),
    [
        (f'ldap "ldapbindpasswd=a {SECRET}" ldapbasedn=c', "ldap ldapbindpasswd=******** ldapbasedn=c"),
        (f'ldap ldapbindpasswd="a # {SECRET}', "ldap ldapbindpasswd=********"),
        (f'radius "radiussecrets"="""a b"",""{SECRET}"""', "radius radiussecrets=withheld"),
        (f"md5 # log in with {SECRET}", "md5"),
        ('ldap ldapprefix="cn=#a b"', 'ldap ldapprefix="cn=#a b"'),
    ],
)
def test_an_access_rule_loses_its_password_and_its_comment(options: str, kept: str) -> None:
    result = archived(patroni={"pg_hba": [f"host all all all {options}"]})
    assert result.manifest["spec"]["patroni"]["pg_hba"] == [f"host all all all {kept}"]
    assert bool(result.withheld) == ("passwd" in kept or "secrets" in kept)


def test_a_canary_stays_one() -> None:
    labels = {"pgherd.io/rollout-group": "1"}
    assert archived({"labels": labels}).manifest["metadata"]["labels"] == labels


def test_everything_else_stays() -> None:
    spec = {
        "users": {"app": ["createdb"], "command": ["login"]},
        "preparedDatabases": {"annotations": {"defaultUsers": True, "defaultSchema": "public"}},
        "userOptions": {
            "app": {"passwordFrom": {"name": "app-password", "key": "password"}, "settings": {"role": "a"}}
        },
        "resources": {"limits": {"cpu": "2", "memory": "4Gi"}},
        "env": [FROM_SECRET, {"name": "WALG_S3_PREFIX", "value": "s3://team/shop"}, {"name": "WAL_S3_BUCKET"}],
        "backup": {"destination": "s3://shop", "endpoint": "https://store:9000", "secretName": "keys"},
        "serviceAnnotations": {"service.beta.kubernetes.io/aws-load-balancer-internal": "true"},
        "maintenanceWindows": ["Sat:01:00-06:00"],
        **sidecar(env=[FROM_SECRET]),
        **parameters(work_mem="64MB", password_encryption="scram-sha-256", pgaudit__log="ddl", app__limit="20"),
    }
    result = archived(**spec)
    assert (result.manifest, result.withheld) == (minimal_manifest("prod", "acid-shop", spec), [])
