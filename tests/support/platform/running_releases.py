"""Runs a cluster of :mod:`tests.support.platform.zalando_releases` on localkube or Kubernetes, without any operator."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from typing import Any

from psycopg import sql

from pgherd.kube.resources import resource_of
from tests.support.host.schedules import in_half_a_day
from tests.support.kube.api_client import Api, eventually
from tests.support.platform.clusters import Cluster
from tests.support.platform.zalando_releases import (
    MANAGER,
    STATEFULSET_UID,
    Installation,
    mount_the_user_list,
    pod_spec,
    set_variables,
)

_ORDER = ("ConfigMap", "ServiceAccount", "RoleBinding", "Secret", "Endpoints", "StatefulSet")
_LOOKUP = """
CREATE SCHEMA IF NOT EXISTS pooler;
CREATE OR REPLACE FUNCTION pooler.user_lookup(i_username text, OUT uname text, OUT phash text) RETURNS record
LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN SELECT usename, passwd INTO uname, phash FROM pg_shadow WHERE usename = $1; END';
REVOKE ALL ON FUNCTION pooler.user_lookup(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pooler.user_lookup(text) TO pooler;
GRANT USAGE ON SCHEMA pooler TO pooler
"""  # noqa: E501


def localize(
    made: Installation, namespace: str, images: tuple[str, str, str], bucket: str, variables: Mapping[str, str]
) -> None:
    """Replace the placeholders, in the objects and in the configuration.

    ``images`` are those of the database, the pooler and the logical backup. Sidecars get the first one. ``variables``
    replace the pods' ConfigMap, and must lead to ``bucket``. The example ``minimal`` has neither.

    pgherd's pooler stands in for that of 1.x, and cannot log in without a user list. So it gets the one of 2.x.
    """
    if not any("volumes" in pod_spec(pooler) for pooler in made.all("Deployment")):
        mount_the_user_list(made)
    made.use_images(*images)
    for sidecar in (*made.manifest["spec"].get("sidecars", ()), *made.members["containers"][1:]):
        sidecar["image"] = images[0]
    for config_map in made.all("ConfigMap"):
        database = made.members["containers"][0]
        set_variables(database, {**dict.fromkeys(config_map["data"]), **variables, "WAL_S3_BUCKET": bucket})
        config_map["data"] = dict(variables)
        made.configuration["aws_or_gcp"]["wal_s3_bucket"] = bucket
        made.configuration["kubernetes"] |= {
            "pod_environment_configmap": f"{namespace}/{config_map['metadata']['name']}",
            "watched_namespace": namespace,
        }
    schedule, endpoint = in_half_a_day(), variables.get("AWS_ENDPOINT", "")
    made.configuration["logical_backup"] |= {
        "logical_backup_schedule": schedule,
        "logical_backup_s3_endpoint": endpoint,
    }
    for job in made.all("CronJob"):
        job["spec"]["schedule"] = schedule
        set_variables(pod_spec(job)["containers"][0], {"LOGICAL_BACKUP_S3_ENDPOINT": endpoint})
    for binding in made.all("RoleBinding"):
        binding["subjects"][0]["namespace"] = namespace
    text = json.dumps([made.manifest, made.objects])
    text = text.replace(f'"namespace": "{made.namespace}"', f'"namespace": "{namespace}"')
    made.manifest, made.objects = json.loads(text.replace(f".{made.namespace}.", f".{namespace}."))


def start(api: Api, made: Installation) -> Cluster:
    """Create the manifest and its objects, wait for the members, and create their roles and databases.

    The caller provides the CRD, the configuration, and the ClusterRole that has the name of the pods' account.
    """
    cluster = Cluster(api, made.name)
    metadata = dict(made.manifest["metadata"])
    recorded = metadata.pop("uid", "")
    uid = api.call("POST", cluster.resources, {**made.manifest, "metadata": metadata})["metadata"]["uid"]
    uids = {recorded: uid} if recorded else {}
    for child in sorted(made.objects, key=lambda one: _ORDER.index(one["kind"]) if one["kind"] in _ORDER else 99):
        created = _create(api, child, uids)
        if child["kind"] == "StatefulSet":
            uids[STATEFULSET_UID] = created["metadata"]["uid"]
    members = made.manifest["spec"]["numberOfInstances"]
    eventually(lambda: len(cluster.pods()) == members and cluster.primary() and cluster.replicates(), "members run")
    cluster.wait_routed()
    _create_roles_and_databases(cluster, made)
    api.merge(f"{cluster.path}/status", {"status": {"PostgresClusterStatus": "Running"}})
    return cluster


def _create(api: Api, child: Mapping[str, Any], uids: Mapping[str, str]) -> Any:
    text = json.dumps(child)
    for recorded, real in uids.items():
        text = text.replace(recorded, real)
    path = resource_of(child["kind"]).path(api.namespace)
    if child["kind"] in ("ServiceAccount", "RoleBinding") and (
        shared := api.find(f"{path}/{child['metadata']['name']}")
    ):
        return shared
    return api.call("POST", f"{path}?fieldManager={MANAGER}", json.loads(text))


def _create_roles_and_databases(cluster: Cluster, made: Installation) -> None:
    """Create each login with the release's kind of hash. Prepared databases are left out."""
    databases = made.manifest["spec"]["databases"]
    with cluster.connect() as session:
        session.execute("SELECT set_config('password_encryption', %s, false)", [made.password_encryption])
        existing = {name for (name,) in session.execute("SELECT rolname FROM pg_roles")}
        for data in (secret["data"] for secret in made.all("Secret") if "username" in secret["data"]):
            name, password = (base64.b64decode(data[key]).decode() for key in ("username", "password"))
            verb = sql.SQL("ALTER" if name in existing else "CREATE")
            session.execute(sql.SQL("{} ROLE {} LOGIN PASSWORD {}").format(verb, sql.Identifier(name), password))
        for name, owner in databases.items():
            session.execute(sql.SQL("CREATE DATABASE {} OWNER {}").format(*map(sql.Identifier, (name, owner))))
    for database in ("postgres", *databases) if made.all("Deployment") else ():
        with cluster.connect(database=database) as session:
            session.execute(_LOOKUP)
