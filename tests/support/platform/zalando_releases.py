"""What each release of the Zalando operator stores for one cluster.

The objects of 1.15.1 are recorded from that operator. The other releases are those objects with the differences of
spec api 6, applied by hand. Nothing here uses pgherd's builders.
"""

from __future__ import annotations

import base64
import copy
import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

Object = dict[str, Any]

MANAGER = "postgres-operator"
IDLE_TIMEOUT = "service.beta.kubernetes.io/aws-load-balancer-connection-idle-timeout"
STATEFULSET_UID = "5f0c3a52-6a7e-4d57-8a1b-0d3f6c1e9b44"
RECORDED = "1.15.1"
_CHARTS = {
    # Spilo, the pooler's tag, the backup's tag, the minimal and the target version
    "1.10.1": ("spilo-15:3.0-p1", "master-27", "v1.10.1", "11", "15"),
    "1.11.0": ("spilo-16:3.2-p2", "master-32", "v1.11.0", "12", "16"),
    "1.12.2": ("spilo-16:3.2-p3", "master-32", "v1.12.2", "12", "16"),
    "1.13.0": ("spilo-16:3.3-p1", "master-32", "v1.13.0", "12", "16"),
    "1.14.0": ("spilo-17:4.0-p2", "master-32", "v1.13.0", "13", "17"),
    "1.15.1": ("spilo-17:4.0-p3", "master-32", "v1.15.1", "13", "17"),
    "2.0.1": ("spilo-18:4.1-p2", "v2.0.1", "v2.0.1", "14", "18"),
    # Only the pooler's tag is known for these two.
    "2.0.2": ("spilo-18:4.1-p2", "v2.0.2", "v2.0.1", "14", "18"),
    "2.0.3": ("spilo-18:4.1-p2", "v2.0.3", "v2.0.1", "14", "18"),
}
RELEASES = tuple(_CHARTS)


@dataclass
class Installation:
    """The content of the stored OperatorConfiguration, one manifest, and all objects that belong to that cluster."""

    release: str
    configuration: Object
    manifest: Object
    objects: list[Object]

    @property
    def name(self) -> str:
        return str(self.manifest["metadata"]["name"])

    @property
    def namespace(self) -> str:
        return str(self.manifest["metadata"]["namespace"])

    @property
    def options(self) -> Object:
        """The configuration without the options that 2.0 has removed."""
        options = copy.deepcopy(self.configuration)
        options.pop("enable_crd_validation", None)
        options["aws_or_gcp"].pop("enable_ebs_gp3_migration", None)
        options["aws_or_gcp"].pop("enable_ebs_gp3_migration_max_size", None)
        return options

    @property
    def password_encryption(self) -> str:
        return "md5" if self.release.startswith("1.") else "scram-sha-256"

    @property
    def members(self) -> Object:
        """The pod spec in the StatefulSet."""
        return pod_spec(self.named("StatefulSet", self.name))

    def all(self, kind: str) -> list[Object]:
        return [one for one in self.objects if one["kind"] == kind]

    def named(self, kind: str, name: str) -> Object:
        return next(one for one in self.all(kind) if one["metadata"]["name"] == name)

    def containers(self, kind: str) -> Iterator[Object]:
        """Yield the first container of each workload of this kind."""
        return (pod_spec(one)["containers"][0] for one in self.all(kind))

    def use_images(self, database: str, pooler: str, backup: str) -> None:
        """Change the images in the configuration and in the objects."""
        self.configuration["docker_image"] = database
        self.configuration["connection_pooler"]["connection_pooler_image"] = pooler
        self.configuration["logical_backup"]["logical_backup_docker_image"] = backup
        for kind, image in (("StatefulSet", database), ("Deployment", pooler), ("CronJob", backup)):
            for container in self.containers(kind):
                container["image"] = image

    def use_version(self, version: str) -> None:
        """Change the major version in the manifest and in the objects."""
        self.manifest["spec"]["postgresql"]["version"] = version
        for kind, name in (("StatefulSet", "PGVERSION"), ("CronJob", "PG_VERSION")):
            for container in self.containers(kind):
                set_variables(container, {name: version})


def installation(release: str = RECORDED, example: str = "rich") -> Installation:
    """Return the example ``rich`` or ``minimal`` as this release leaves it. The caller may change the result."""
    text = (Path(__file__).with_name("zalando_1_15_1") / f"{example}.yaml").read_text()
    stored, *objects = yaml.load_all(text, yaml.CSafeLoader)
    (manifest,) = (one for one in objects if one["kind"] == "postgresql")
    made = Installation(release, stored["configuration"], manifest, [one for one in objects if one is not manifest])
    if release != RECORDED:
        _use_chart(made)
    for first, last, change in _DIFFERENCES:
        if RELEASES.index(first) <= RELEASES.index(release) <= RELEASES.index(last):
            change(made)
    return made


def pod_spec(workload: Object) -> Object:
    spec = workload["spec"]["jobTemplate"]["spec"] if workload["kind"] == "CronJob" else workload["spec"]
    found: Object = spec["template"]["spec"]
    return found


def set_variables(container: Object, values: Mapping[str, str | None]) -> None:
    """Change or append variables. None removes one."""
    entries = {entry["name"]: entry for entry in container["env"]}
    entries |= {name: {"name": name, **({"value": value} if value else {})} for name, value in values.items()}
    container["env"] = [entry for name, entry in entries.items() if values.get(name, "") is not None]


def _use_chart(made: Installation) -> None:
    spilo, pooler, backup, minimal, target = _CHARTS[made.release]
    old, new = "registry.example/acid", "registry.example/zalando/postgres-operator"
    made.use_images(
        f"registry.example/zalando/{spilo}",
        f"{old if made.release.startswith('1.') else new}/pgbouncer:{pooler}",
        f"{old if made.release.startswith(('1.10', '1.11')) else new}/logical-backup:{backup}",
    )
    made.use_version(min(target, "17"))
    made.configuration["major_version_upgrade"] |= {"minimal_major_version": minimal, "target_major_version": target}


def _change_bootstrap(made: Installation, **sections: Any) -> None:
    (container,) = made.containers("StatefulSet")
    entry = next(entry for entry in container["env"] if entry["name"] == "SPILO_CONFIGURATION")
    configuration = json.loads(entry["value"])
    configuration["bootstrap"] |= sections
    entry["value"] = json.dumps(configuration, separators=(",", ":"))


def _critical_budget(made: Installation) -> Object:
    return made.named("PodDisruptionBudget", f"postgres-{made.name}-critical-op-pdb")


def _up_to_1_14(made: Installation) -> None:
    made.objects.remove(_critical_budget(made))
    set_variables(made.members["containers"][0], {"KUBERNETES_BOOTSTRAP_LABELS": None})


def _up_to_1_13(made: Installation) -> None:
    for sidecar in made.members["containers"][1:]:
        del sidecar["command"]


def _up_to_1_12(made: Installation) -> None:
    made.configuration["major_version_upgrade"]["major_version_upgrade_mode"] = "off"
    made.configuration["aws_or_gcp"]["additional_secret_mount_path"] = "/meta/credentials"
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": made.name, "uid": STATEFULSET_UID}
    for pooler in made.all("Deployment"):
        for owned in (pooler, made.named("Service", pooler["metadata"]["name"])):
            owned["metadata"]["ownerReferences"] = [{**owner, "controller": True}]


def _up_to_1_11(made: Installation) -> None:
    azure = (f"LOGICAL_BACKUP_AZURE_STORAGE_{name}" for name in ("ACCOUNT_NAME", "CONTAINER", "ACCOUNT_KEY"))
    others = dict.fromkeys(("LOGICAL_BACKUP_GOOGLE_APPLICATION_CREDENTIALS", *azure), "")
    del made.configuration["logical_backup"]["logical_backup_s3_bucket_prefix"]
    for container in made.containers("CronJob"):
        set_variables(container, {"LOGICAL_BACKUP_S3_BUCKET_PREFIX": None, **others})


def _only_1_10(made: Installation) -> None:
    role = made.configuration["teams_api"]["pam_role_name"]
    _change_bootstrap(made, users={role: {"password": "", "options": ["CREATEDB", "NOLOGIN"]}})
    del made.named("StatefulSet", made.name)["spec"]["persistentVolumeClaimRetentionPolicy"]
    del made.configuration["kubernetes"]["persistent_volume_claim_retention_policy"]


def _from_2_0(made: Installation) -> None:
    _change_bootstrap(made, initdb=[{"auth-host": "scram-sha-256"}, {"auth-local": "trust"}])
    budget = _critical_budget(made)
    budget["spec"] = {"maxUnavailable": 0, "selector": budget["spec"]["selector"]}
    made.named("Service", made.name)["metadata"].get("annotations", {}).pop(IDLE_TIMEOUT, None)
    made.configuration = made.options


def _store_in_config_maps(made: Installation) -> None:
    made.configuration["kubernetes_use_configmaps"] = True
    made.objects.remove(made.named("Endpoints", made.name))
    set_variables(made.members["containers"][0], {"KUBERNETES_USE_CONFIGMAPS": "true"})
    selector = {"application": "spilo", "cluster-name": made.name, "spilo-role": "master"}
    made.named("Service", made.name)["spec"]["selector"] = selector


def _label_the_jobs(made: Installation) -> None:
    for cron_job in made.all("CronJob"):
        job = cron_job["spec"]["jobTemplate"]
        labels = job["spec"]["template"]["metadata"]["labels"]
        cron_job["metadata"]["labels"], job["metadata"] = dict(labels), {"labels": dict(labels)}
        cron_job["spec"]["failedJobsHistoryLimit"] = 3
        job["spec"]["ttlSecondsAfterFinished"] = 86400


def mount_the_user_list(made: Installation) -> None:
    for pooler in made.all("Deployment"):
        name, pod = f"{pooler['metadata']['name']}-u", pod_spec(pooler)
        mount = {"name": name, "mountPath": "/etc/pgbouncer/userlist.txt", "subPath": "userlist.txt", "readOnly": True}
        pod["containers"][0]["volumeMounts"] = [mount]
        pod["volumes"] = [{"name": name, "secret": {"secretName": name, "defaultMode": 420}}]
        metadata = {"name": name, "namespace": made.namespace, "labels": dict(pooler["metadata"]["labels"])}
        data = {"userlist.txt": base64.b64encode(b'"pooler" "placeholder"\n').decode()}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": data}
        made.objects.append(secret)


def _from_2_0_3(made: Installation) -> None:
    for container in made.containers("Deployment"):
        set_variables(container, {"CONNECTION_POOLER_AUTH_TYPE": made.password_encryption})


_DIFFERENCES: tuple[tuple[str, str, Callable[[Installation], None]], ...] = (
    ("1.10.1", "1.14.0", _up_to_1_14),
    ("1.10.1", "1.13.0", _up_to_1_13),
    ("1.10.1", "1.12.2", _up_to_1_12),
    ("1.10.1", "1.11.0", _up_to_1_11),
    ("1.10.1", "1.10.1", _only_1_10),
    ("2.0.1", "2.0.3", _from_2_0),
    ("2.0.1", "2.0.3", _store_in_config_maps),
    ("2.0.1", "2.0.3", _label_the_jobs),
    ("2.0.1", "2.0.3", mount_the_user_list),
    ("2.0.3", "2.0.3", _from_2_0_3),
)
