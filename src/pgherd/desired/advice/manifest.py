"""Warnings about the cluster as a whole: its version, name, size and sources."""

from __future__ import annotations

import re
from collections.abc import Iterator

from pgherd.api.manifest.names import LONGEST_NAME, LONGEST_SERVICE_NAME, service_name_faults
from pgherd.api.manifest.removed import REMOVED
from pgherd.api.manifest.size import large
from pgherd.api.types import END_OF_LIFE_VERSIONS, PREVIEW_VERSIONS
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.annotations import bad_downscaler_expressions
from pgherd.desired.context import Context
from pgherd.desired.labels import full_labels
from pgherd.desired.names import pooler_name
from pgherd.desired.owners import secret_metadata
from pgherd.desired.pods.bootstrap_environment import clone_without_archive
from pgherd.desired.poolers.settings import poolers
from pgherd.desired.replicas import replica_count
from pgherd.desired.version import upgrade_target
from pgherd.errors import Fault
from pgherd.facts.objects.tracking import PRUNED_BY
from pgherd.fields.paths import shown


def version(ctx: Context) -> Iterator[FieldWarning]:
    path, number = "spec.postgresql.version", ctx.postgresql.spec.postgresql.version
    if number in END_OF_LIFE_VERSIONS:
        target = ctx.config.major_version_upgrade.target_major_version
        problem = "is past its end of life and no longer receives fixes"
        yield FieldWarning(
            "VersionPastEndOfLife",
            Fault(path, problem, f"upgrade to a supported version, preferably {target}", shown(number)),
        )
    image = ctx.postgresql.spec.docker_image or ctx.config.docker_image
    if number not in (ctx.server_version, *PREVIEW_VERSIONS) and _lacks(image, int(number)):
        fix = "set spec.dockerImage or docker_image to an image that has it, such as pgherd/postgres"
        yield FieldWarning("VersionNotInImage", Fault(path, f"is not in the image {image}", fix, shown(number)))
    if number in PREVIEW_VERSIONS:
        problem = "is a preview: pgherd is not tested with its final release, which may not read a beta's data"
        fix = "use it only for tests, with the database image whose tag ends in -preview"
        yield FieldWarning("VersionPreview", Fault(path, problem, fix, shown(number)))
    if ctx.server_version and int(ctx.server_version) > int(upgrade_target(ctx)):
        problem = f"has no effect: {ctx.server_version} runs, and data is never downgraded"
        yield FieldWarning("VersionHeld", Fault(path, problem, f"write {ctx.server_version}", shown(number)))


def _lacks(image: str, major: int) -> bool:
    """True if the name shows that the image lacks this version. pgherd's image has all final ones.

    Spilo is named after its newest version. Since 17, it has the four before that and no others.
    """
    named = re.fullmatch(r"(?:.*/)?spilo-(\d\d)(?:[:@].*)?", image)
    newest = int(named[1]) if named else major
    return major > newest or (newest >= 17 and major < newest - 4)


def names(ctx: Context) -> Iterator[FieldWarning]:
    """Warn about the name of an existing cluster. For a new one it is an error (:mod:`pgherd.api.manifest.checks`)."""
    if ctx.statefulset_exists:
        for fault in service_name_faults(ctx.name):
            yield FieldWarning("ServiceNameRefused", fault)
    for role in poolers(ctx):
        service = pooler_name(ctx, role)
        if len(service) > LONGEST_SERVICE_NAME:
            longest = min(LONGEST_NAME, LONGEST_SERVICE_NAME - len(service) + len(ctx.name))
            problem = f"is too long for the Service of a pooler ({service}), which cannot be created"
            yield FieldWarning(
                "ServiceNameRefused",
                Fault("metadata.name", problem, f"use at most {longest} characters in a new cluster"),
            )


def size(ctx: Context) -> Iterator[FieldWarning]:
    yield from (FieldWarning("ManifestLarge", fault) for fault in large(ctx.postgresql))


def members(ctx: Context) -> Iterator[FieldWarning]:
    spec, path = ctx.postgresql.spec, "spec.numberOfInstances"
    instances, patroni = spec.number_of_instances, spec.patroni
    count = replica_count(ctx)
    if count != instances and not spec.hibernated:
        option = "min_instances" if count > instances else "max_instances"
        problem = f"is {'raised' if count > instances else 'lowered'} to {count}, because of the option {option}"
        yield FieldWarning("InstanceLimits", Fault(path, problem, "", str(instances)))
    if ctx.is_standby and instances > 1:
        problem = "is more than 1; the Zalando operator supports standby clusters of one member only"
        yield FieldWarning("StandbyMembers", Fault(path, problem, "", str(instances)))
    strict = "spec.patroni.synchronous_mode_strict"
    if patroni and patroni.synchronous_mode_strict and instances == 1:
        problem = "stops all writes of a cluster with one member"
        yield FieldWarning("SynchronousMode", Fault(strict, problem, "use at least two members"))
    if patroni and patroni.synchronous_mode_strict and not patroni.synchronous_mode:
        yield FieldWarning(
            "SynchronousMode", Fault(strict, "has no effect without synchronous_mode", "set synchronous_mode")
        )


def sources(ctx: Context) -> Iterator[FieldWarning]:
    """Check the sections ``clone``, ``standby`` and ``tls``."""
    clone, standby, tls = ctx.postgresql.spec.clone, ctx.postgresql.spec.standby, ctx.postgresql.spec.tls
    if clone and not clone.cluster:
        yield FieldWarning("CloneIgnored", Fault("spec.clone", "is ignored: cluster is empty", "name the source"))
    if clone and clone.s3_secret_access_key:
        path, fix = "spec.clone.s3_secret_access_key", "put it into pod_environment_secret"
        yield FieldWarning("SecretInManifest", Fault(path, "is stored in clear text in the manifest", fix))
    if clone_without_archive(ctx):
        problem = "names no s3_wal_path, and no WAL archive is configured"
        yield FieldWarning("CloneWithoutArchive", Fault("spec.clone", problem, "set s3_wal_path"))
    if standby and not standby.standby_host:
        for name in ("standby_port", "standby_primary_slot_name"):
            if getattr(standby, name):
                fix = "give the host, or leave it out"
                yield FieldWarning(
                    "StandbyIgnored", Fault(f"spec.standby.{name}", "is ignored without standby_host", fix)
                )
    if tls and not tls.secret_name:
        fix = "name the Secret, or leave the section out"
        yield FieldWarning("TlsIgnored", Fault("spec.tls", "is switched off: secretName is empty", fix))
    if tls and tls.ca_secret_name and not tls.ca_file:
        yield FieldWarning(
            "TlsIgnored", Fault("spec.tls.caSecretName", "is ignored without caFile", "give the file's name")
        )


def old_spellings(ctx: Context) -> Iterator[FieldWarning]:
    spec = ctx.postgresql.spec
    values = {
        "init_containers": spec.removed_init_containers,
        "pod_priority_class_name": spec.removed_pod_priority_class_name,
        "useLoadBalancer": spec.removed_use_load_balancer,
        "replicaLoadBalancer": spec.removed_replica_load_balancer,
    }
    for key, value in values.items():
        if value is not None:
            yield FieldWarning(
                "FormerSpelling", Fault(f"spec.{key}", "is a spelling of version 1", f"write {REMOVED[key]}")
            )


def tracking(ctx: Context) -> Iterator[FieldWarning]:
    """Warn of labels with which a deployment tool would prune the cluster's objects."""
    inherited = full_labels(ctx).keys() & (ctx.postgresql.metadata.labels or {}).keys()
    # If any kind of child has no owner, the Secrets have none.
    are_owned = "ownerReferences" in secret_metadata(ctx, ctx.name, labels={}, annotations={})
    for key in () if are_owned else sorted(inherited.intersection(PRUNED_BY)):
        problem = "is inherited, so a tool that tracks objects by it can prune the cluster's Secrets and other objects"
        fix = "remove it from inherited_labels, unless no tool prunes by this label"
        yield FieldWarning("TrackingLabelInherited", Fault(f"metadata.labels[{key}]", problem, fix))


def options(ctx: Context) -> Iterator[FieldWarning]:
    """Check the operator options that affect this manifest."""
    for expression in bad_downscaler_expressions(ctx):
        path = "configuration.kubernetes.downscaler_annotations"
        yield FieldWarning(
            "BadDownscalerExpression", Fault(path, "is not a regular expression", "correct it", shown(expression))
        )
    if ctx.postgresql.spec.enable_shm_volume is False and ctx.config.enable_shm_volume:
        problem = "has no effect while the option enable_shm_volume is on"
        yield FieldWarning("ShmVolumeStays", Fault("spec.enableShmVolume", problem, "", "false"))
