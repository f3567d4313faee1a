"""Security contexts of pods and containers (spec objects 4.2, 4.3; Pod Security Standards, level restricted).

Invariant: pods are restricted only on request. The option applies to clusters that pgherd created. A cluster that was
taken over keeps its settings until its manifest changes them, because its images and volumes may depend on them.

Restricted pods ignore the options that contradict it (:func:`overruled` names them). Only a container that has to run
as root is an error: Kubernetes would not start the pod.

Adoption marks both the StatefulSet and the primary's Service, because either can be recreated. Deciding by the current
pods instead would keep the option from ever reaching a running cluster.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest, present
from pgherd.desired.server_certificate import makes_certificate

#: The user and group ``postgres`` of the image, who own what is on the volumes (spec instance 1.1).
USER, GROUP = 101, 103


def is_restricted(ctx: Context) -> bool:
    """True if the cluster's pods are to pass the restricted Pod Security Standard."""
    restricted = ctx.postgresql.spec.pod_security_restricted
    if restricted is not None:
        return restricted
    return bool(ctx.config.kubernetes.pod_security_restricted) and not ctx.taken_over


def pod_security(ctx: Context) -> Manifest:
    """Return the security context of database and backup pods. It is written even if empty.

    :raises pgherd.errors.ManifestError: the pod is to be restricted and to run as root.
    """
    spec, kubernetes = ctx.postgresql.spec, ctx.config.kubernetes
    user = _first(spec.spilo_run_as_user, kubernetes.spilo_runasuser)
    group = _first(spec.spilo_run_as_group, kubernetes.spilo_runasgroup)
    if is_restricted(ctx):
        if user == 0:
            raise _root_fault(ctx)
        user, group = _first(user, _default(ctx, USER)), _first(group, _default(ctx, GROUP))
    return present({"runAsUser": user, "runAsGroup": group, "fsGroup": filesystem_group(ctx), **_not_root(ctx)})


def pooler_security(ctx: Context, user: int, group: int) -> Manifest:
    """Return the security context of pooler pods, which run as their image's user."""
    return present({**image_user(ctx, user, group), "fsGroup": filesystem_group(ctx), **_not_root(ctx)})


def image_user(ctx: Context, user: int, group: int) -> Manifest:
    """Return the fields that select an image's own user; none if the platform assigns the IDs."""
    return present({"runAsUser": _default(ctx, user), "runAsGroup": _default(ctx, group)})


def filesystem_group(ctx: Context) -> int | None:
    """Return the pods' ``fsGroup``. Without one, only root's group could read the certificate that pgherd issues."""
    group = _first(ctx.postgresql.spec.spilo_fs_group, ctx.config.kubernetes.spilo_fsgroup)
    reads_certificate = makes_certificate(ctx.postgresql, ctx.config) and not ctx.certificate_needs_no_group
    return _first(group, _default(ctx, GROUP)) if is_restricted(ctx) or reads_certificate else group


def container_security(ctx: Context, *, database: bool = False) -> Manifest:
    """Return the security context of the database or backup container. ``database`` adds the database-only settings.

    Only pgherd's own image is known to write nowhere but on volumes.
    """
    if is_restricted(ctx):
        return {"privileged": False, "readOnlyRootFilesystem": database, **_powerless()}
    kubernetes = ctx.config.kubernetes
    context = {
        "privileged": bool(kubernetes.spilo_privileged),
        "allowPrivilegeEscalation": kubernetes.spilo_allow_privilege_escalation is not False,
        "readOnlyRootFilesystem": False,
    }
    if database and kubernetes.additional_pod_capabilities:
        added = [capability.upper() for capability in kubernetes.additional_pod_capabilities]
        return {**context, "capabilities": {"add": added}}
    return context


def pooler_container_security(ctx: Context) -> Manifest:
    return _powerless() if is_restricted(ctx) else {"allowPrivilegeEscalation": False}


def with_security(ctx: Context, container: Manifest) -> Manifest:
    """A container of the manifest or configuration: restricted, unless it asks for more itself.

    Such a container keeps its settings, so it still works where the standard is not enforced. Running as root is
    declared explicitly, because the kubelet would otherwise reject it under the pod's ``runAsNonRoot``.
    """
    if not is_restricted(ctx):
        return container
    context: Manifest = container.get("securityContext") or {}
    capabilities = context.get("capabilities") or {}
    if context.get("runAsUser") == 0:
        return {**container, "securityContext": {"runAsNonRoot": False, **context}}
    if context.get("privileged") or context.get("runAsNonRoot") is False or capabilities.get("add"):
        return container
    powerless = _powerless()
    capabilities = {**powerless["capabilities"], **capabilities}
    return {**container, "securityContext": {**powerless, **context, "capabilities": capabilities}}


def overruled(ctx: Context) -> Iterator[str]:
    """Yield the options that are set but have no effect here. The default for privilege escalation is not reported."""
    kubernetes = ctx.config.kubernetes
    if is_restricted(ctx):
        if kubernetes.spilo_privileged:
            yield "spilo_privileged"
        if kubernetes.additional_pod_capabilities:
            yield "additional_pod_capabilities"


def ignores_restricted_option(ctx: Context) -> bool:
    """True if the option is on but ignored: the cluster was taken over and does not set the field."""
    restricted = ctx.postgresql.spec.pod_security_restricted
    return ctx.taken_over and restricted is None and bool(ctx.config.kubernetes.pod_security_restricted)


def _not_root(ctx: Context) -> Manifest:
    """Return pod-level settings, so that containers without a security context also comply."""
    return {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}} if is_restricted(ctx) else {}


def _powerless() -> Manifest:
    return {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}


def _root_fault(ctx: Context) -> Exception:
    in_manifest = ctx.postgresql.spec.spilo_run_as_user == 0
    return ctx.fault(
        "spec.spiloRunAsUser" if in_manifest else "configuration.kubernetes.spilo_runasuser",
        "is root, and pods that pass the restricted Pod Security Standard do not run as root",
        fix="remove it, or set spec.podSecurityRestricted to false",
        value="0",
    )


def _default(ctx: Context, number: int) -> int | None:
    return None if ctx.config.kubernetes.pod_ids_from_platform else number


def _first(own: int | None, configured: int | None) -> int | None:
    return configured if own is None else own
