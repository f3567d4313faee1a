"""Warnings about the database pods: resources, volumes, containers, scheduling and pod security."""

from __future__ import annotations

from collections.abc import Iterator

from pgdiagnosis.rules.memory import LEAST_LIMIT
from pgherd.api import quantity
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.annotations import refused_pod_annotations
from pgherd.desired.context import Context
from pgherd.desired.patroni.server_parameters import amount
from pgherd.desired.patroni.spilo_configuration import failsafe_mode
from pgherd.desired.pods.affinity import readiness_labels_dropped
from pgherd.desired.pods.pod_security_standard import violations
from pgherd.desired.pods.resources import postgres_resources
from pgherd.desired.pods.security import ignores_restricted_option, is_restricted, overruled
from pgherd.desired.pods.sidecars import sidecars
from pgherd.desired.pods.statefulset import pod_template
from pgherd.desired.pods.volumes import pod_volumes
from pgherd.errors import Fault
from pgherd.facts.members import patroni_major
from pgherd.fields.paths import shown

BUFFERS_AT_LEAST_LIMIT = 32 * 2**20
"""The default ``shared_buffers`` that ``LEAST_LIMIT`` includes."""
OPERATOR_VARIABLES = frozenset(
    {
        "DCS_ENABLE_KUBERNETES_API",
        "ENABLE_WAL_PATH_COMPAT",
        "ETCD_HOST",
        "HUMAN_ROLE",
        "KUBERNETES_BOOTSTRAP_LABELS",
        "KUBERNETES_LABELS",
        "KUBERNETES_ROLE_LABEL",
        "KUBERNETES_SCOPE_LABEL",
        "KUBERNETES_USE_CONFIGMAPS",
        "PAM_OAUTH2",
        "PGHERD_STORE",
        "PGPASSWORD_STANDBY",
        "PGPASSWORD_SUPERUSER",
        "PGROOT",
        "PGUSER_STANDBY",
        "PGUSER_SUPERUSER",
        "PGVERSION",
        "POD_IP",
        "POD_NAMESPACE",
        "SCOPE",
        "SPILO_CONFIGURATION",
    }
)
"""Variables of the database container that a manifest cannot override (spec api 2.6.3)."""


def resources(ctx: Context) -> Iterator[FieldWarning]:
    for adjustment in postgres_resources(ctx)[1]:
        path = f"spec.resources.limits.{adjustment.resource}"
        problem = f"is below the configured minimum and is raised to {adjustment.minimum}"
        yield FieldWarning("ResourceLimits", Fault(path, problem, "", adjustment.limit or "not set"))
    section = ctx.postgresql.spec.resources
    if section is None or section.limits is None or section.requests is None:
        return
    for name in ("cpu", "memory"):
        limit, request = getattr(section.limits, name), getattr(section.requests, name)
        if quantity.is_unset(limit) or quantity.is_unset(request):
            continue
        if quantity.parse(limit) < quantity.parse(request):
            path = f"spec.resources.limits.{name}"
            yield FieldWarning("ResourceLimits", Fault(path, f"is raised to the request ({request})", "", shown(limit)))


def memory(ctx: Context) -> Iterator[FieldWarning]:
    """Warn of a limit that leaves the helpers too little."""
    limits = postgres_resources(ctx)[0].get("limits", {})
    if "memory" not in limits:
        return
    parameters = {name.lower(): value for name, value in (ctx.postgresql.spec.postgresql.parameters or {}).items()}
    # Huge pages are not part of the memory limit.
    has_huge_pages = any(name.startswith("hugepages") for name in limits)
    buffers = 0 if has_huge_pages else amount("shared_buffers", str(parameters.get("shared_buffers", "")))
    least = LEAST_LIMIT if buffers is None else int(LEAST_LIMIT - BUFFERS_AT_LEAST_LIMIT + buffers)
    if quantity.parse(limits["memory"]) < least:
        problem = "is too small for PostgreSQL, Patroni and a base backup: backups may fail, or the pod may be killed"
        fix = f"write at least {-(-least // 2**20)}Mi{', or lower shared_buffers' if buffers else ''}"
        yield FieldWarning("MemoryLimitTooSmall", Fault("spec.resources.limits.memory", problem, fix, limits["memory"]))


def volumes(ctx: Context) -> Iterator[FieldWarning]:
    volume, mode = ctx.postgresql.spec.volume, ctx.config.kubernetes.storage_resize_mode
    for name, value, least in (("iops", volume.iops, 3000), ("throughput", volume.throughput, 125)):
        path = f"spec.volume.{name}"
        if value is not None and mode != "mixed":
            yield FieldWarning("VolumeSettingIgnored", Fault(path, "is ignored", "set storage_resize_mode to mixed"))
        elif value is not None and value < least:
            yield FieldWarning("VolumeSettingIgnored", Fault(path, "is ignored", f"use at least {least}", str(value)))
    for fault in pod_volumes(ctx).skipped:
        yield FieldWarning("VolumeSkipped", fault, skips=True)
    for index, extra in enumerate(ctx.postgresql.spec.additional_volumes or ()):
        targets = extra.target_containers or []
        if "all" in targets and len(targets) > 1:
            path, fix = f"spec.additionalVolumes[{index}].targetContainers", "write all alone, or names only"
            yield FieldWarning("VolumeTargets", Fault(path, "mixes all with names, so all containers get it", fix))


def containers(ctx: Context) -> Iterator[FieldWarning]:
    for fault in sidecars(ctx, pod_volumes(ctx)).dropped:
        yield FieldWarning("SidecarDropped", fault, skips=True)
    for index, variable in enumerate(ctx.postgresql.spec.env or ()):
        if str(variable.get("name", "")).upper() in OPERATOR_VARIABLES:
            path, problem = f"spec.env[{index}].name", "is ignored: the operator sets this variable"
            yield FieldWarning("VariableIgnored", Fault(path, problem, "", shown(variable["name"])))
    for key in refused_pod_annotations(ctx):
        problem = "does not reach the pods: it is reserved for Patroni or the operator"
        yield FieldWarning("AnnotationSkipped", Fault(f"annotation {key}", problem, "leave it out"))


def placement(ctx: Context) -> Iterator[FieldWarning]:
    if readiness_labels_dropped(ctx):
        path = "configuration.kubernetes.node_readiness_label"
        problem, fix = "is overridden by spec.nodeAffinity", "set node_readiness_label_merge to AND or OR"
        yield FieldWarning("ReadinessLabelsIgnored", Fault(path, problem, fix))
    for index, constraint in enumerate(ctx.postgresql.spec.topology_spread_constraints or ()):
        if not constraint.get("labelSelector"):
            path, problem = f"spec.topologySpreadConstraints[{index}]", "has no labelSelector and so matches no pod"
            yield FieldWarning("SpreadWithoutSelector", Fault(path, problem, "add a labelSelector"))


def store(ctx: Context) -> Iterator[FieldWarning]:
    if ctx.store_choice is not None and ctx.store_choice.refusal is not None:
        yield FieldWarning("StoreKept", ctx.store_choice.refusal)
    image = ctx.postgresql.spec.docker_image or ctx.config.docker_image
    is_spilo = image.rpartition("/")[2].startswith("spilo")
    if ctx.store.is_etcd and is_spilo and not 0 < patroni_major(ctx.patroni_version) < 4:
        path = "spec.dockerImage" if ctx.postgresql.spec.docker_image else "configuration.docker_image"
        problem = "is Spilo, which with etcd and Patroni 4 leaves the primary Service without an address"
        yield FieldWarning("SpiloWithEtcd", Fault(path, problem, "use pgherd's image", shown(image)))
    if ctx.store.is_etcd and not failsafe_mode(ctx):
        problem = "is off, so the primary stops accepting writes while etcd is unreachable"
        yield FieldWarning("FailsafeOff", Fault("spec.patroni.failsafe_mode", problem, "set it to true"))


OPTIONS = "configuration.kubernetes"


def pod_security(ctx: Context) -> Iterator[FieldWarning]:
    if ignores_restricted_option(ctx):
        problem = "does not apply to this cluster, which was taken over from another operator"
        fix = "set spec.podSecurityRestricted to true when image and volumes are ready for it, or to false"
        yield FieldWarning("PodSecurityKept", Fault(f"{OPTIONS}.pod_security_restricted", problem, fix))
    if not is_restricted(ctx):
        return
    for option in overruled(ctx):
        problem = "has no effect: the pods of this cluster are restricted"
        yield FieldWarning("PodSecurityWins", Fault(f"{OPTIONS}.{option}", problem))
    for violation in violations(pod_template(ctx)["spec"]):
        problem = f"would be refused by a namespace that enforces the restricted Pod Security Standard: {violation}"
        yield FieldWarning("PodSecurityViolated", Fault("database pods", problem))
