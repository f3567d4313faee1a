"""Decides whether the members may get a new image, new extensions or new variables from the operator's options.

Invariant: until the check has cleared a change, the pod template keeps what the members have, so a pod that is evicted
comes back unchanged. The context then has the present image and extensions, and the rest of the manifest still applies.

A check that cannot run clears the change with a warning, unless it is strict or nothing else would compare the sort
order (:mod:`.order_guard`). A cluster whose members fail to start gets the change too, because it may be their repair.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

import msgspec

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.desired.context import Context
from pgherd.desired.pods.extensions import extensions_value
from pgherd.desired.pods.security import pod_security
from pgherd.desired.template_check import change_digest, option_variables, own_libraries, postgres_image
from pgherd.errors import ManifestError
from pgherd.facts.admission import is_being_restored
from pgherd.facts.extensions import Delivered, delivered
from pgherd.facts.instances import Instance
from pgherd.facts.no_data import never_started
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.view import fields
from pgherd.facts.observed import Observed
from pgherd.facts.records.template_check import REQUIRE, SKIP, Outcome, Record, TemplateCheck, recorded
from pgherd.facts.reports.upgrades import previous_data
from pgherd.plan.comparison.check_pods import CheckPods, is_same_refusal, warnings
from pgherd.plan.comparison.extensions import in_effect
from pgherd.plan.steps import Manifest
from pgjobs.keys import CHECK_OVERRIDE, CHECK_RESULT
from pgjobs.sort_order import OLD_LOCALES

EXTENSIONS = "spec.extensions"


@dataclass(frozen=True)
class _Difference:
    """How the desired template differs from the present one.

    ``separable`` is true if the members can keep their image and extensions and get everything else.
    """

    image: bool
    extensions: bool
    variables: tuple[str, ...]
    separable: bool

    def names(self, ctx: Context) -> Iterator[str]:
        if self.image:
            yield f"the image {postgres_image(ctx)}"
        if self.extensions:
            yield EXTENSIONS
        if self.variables:
            yield f"the option{'s' * (len(self.variables) > 1)} for {', '.join(self.variables)}"


def with_template_check(observed: Observed, ctx: Context) -> Context:
    """Return the context with the state of the check. The last working template needs none."""
    if ctx.failed_change is not None:
        return ctx
    present = in_effect(observed, ctx)
    ctx = replace(ctx, image_volumes=present is not None and present.image_volumes)
    try:
        difference = _difference(observed, ctx, present)
        if changes := tuple(difference.names(ctx)):
            return _checked(observed, ctx, present, difference, changes)
        if observed.resource is None or CHECK_RESULT not in observed.resource.metadata.annotations:
            return ctx
        record = recorded(observed.resource, change_digest(ctx))
    except ManifestError:
        return ctx  # the StatefulSet cannot be built either, and its concern reports why
    return replace(ctx, template_check=TemplateCheck(record=Record(record.digest, unchecked=record.unchecked)))


def candidate(ctx: Context) -> Context:
    """Return the context with the image and extensions that are being checked."""
    check = ctx.template_check
    software = {"docker_image": check.image, "extensions": list(check.extensions) or None}
    spec = ctx.postgresql.spec.model_copy(update=software)
    return replace(ctx, postgresql=ctx.postgresql.model_copy(update={"spec": spec}))


def _checked(
    observed: Observed, ctx: Context, present: Delivered | None, difference: _Difference, changes: tuple[str, ...]
) -> Context:
    ctx = replace(ctx, rollback_version=_rollback_version(observed, ctx, present))
    pods, record = CheckPods.of(observed, ctx), recorded(observed.resource, change_digest(ctx))
    is_required = record.has_failed or _override(observed) == REQUIRE
    has_data = present is not None and not never_started(observed)
    if difference.image and _is_stopped(observed) and not record.has_failed:
        difference = replace(difference, separable=True)  # it must wake before its sort order can be read
    is_risky = difference.extensions or (difference.image and _has_old_locales(observed) and not _is_broken(observed))
    check = TemplateCheck(
        changes=changes,
        image=postgres_image(ctx),
        extensions=tuple(ctx.postgresql.spec.extensions or ()),
        strict=is_risky or is_required,
        needs_data=(difference.image or difference.extensions)
        and has_data
        and (record.has_failed or not (_is_stopped(observed) or _is_broken(observed))),
        record=record,
    )
    outcome, record = _verdict(observed, check, pods, difference)
    if outcome is Outcome.REFUSED and present is not None and difference.image:
        record = msgspec.structs.replace(record, kept_image=present.image)
    check = replace(check, outcome=outcome, record=record)
    if outcome is Outcome.CLEAR:
        mounts = pods.passed is pods.mounting if pods.passed is not None else ctx.image_volumes
        return replace(ctx, template_check=check, image_volumes=mounts)
    return replace(ctx, template_check=replace(check, holds_template=not difference.separable))


def _verdict(
    observed: Observed, check: TemplateCheck, pods: CheckPods, difference: _Difference
) -> tuple[Outcome, Record]:
    record, digest = check.record, check.record.digest
    if (override := _override(observed)) in (SKIP, f"{SKIP}-{digest}"):
        return Outcome.CLEAR, Record(digest, unchecked=f"the annotation {CHECK_OVERRIDE} is {override}")
    if pods.passed is not None:
        return Outcome.CLEAR, Record(digest, unchecked=warnings(pods.passed))
    if refusal := pods.refusal(strict=check.strict):
        return Outcome.REFUSED, record if is_same_refusal(record.refused, refusal) else Record(digest, refused=refusal)
    if record.has_failed:
        return Outcome.REFUSED, record
    if record.unchecked and not check.strict:
        return Outcome.CLEAR, record
    if _is_broken(observed) and not difference.extensions:
        return Outcome.CLEAR, Record(digest, unchecked="no member started, so the change may be the repair")
    if _is_stopped(observed):
        if difference.image:
            return Outcome.ASLEEP, Record(digest)
        if not check.strict:
            return Outcome.CLEAR, Record(digest, unchecked="the cluster had no members")
    if record.is_untried:
        return Outcome.REFUSED, record
    return Outcome.PENDING, Record(digest, since=record.since)


def _difference(observed: Observed, ctx: Context, present: Delivered | None) -> _Difference:
    """Raises ManifestError."""
    desired = extensions_value(ctx)
    if present is None:
        return _Difference(image=False, extensions=bool(desired), variables=(), separable=False)
    # Removing the last extension needs a check only if a parameter may still load one of its libraries.
    extensions = desired != present.extensions and bool(desired or own_libraries(ctx))
    image = postgres_image(ctx) != present.image and (extensions or not _leader_runs(observed, ctx))
    if never_started(observed):
        return _Difference(image=False, extensions=extensions, variables=(), separable=False)
    current = observed.statefulset
    if current is None:
        return _Difference(image, extensions, variables=(), separable=True)
    pod = fields(current.spec.template).get("spec") or {}
    variables = _variables(pod)
    changed = tuple(name for name, value in option_variables(ctx).items() if variables.get(name) != value)
    separable = not changed and (pod.get("securityContext") or {}) == pod_security(ctx)
    # The takeover has its own rules for the variables that the Zalando operator wrote. A restored template has
    # those of another cluster, so its members cannot keep them.
    is_foreign = current.metadata.adoptable or is_being_restored(observed)
    return _Difference(image, extensions, () if is_foreign else changed, separable)


def _variables(pod: Manifest) -> Mapping[str, str]:
    containers = (one for one in pod.get("containers") or () if one.get("name") == DATABASE_CONTAINER)
    return {entry["name"]: entry.get("value", "") for one in containers for entry in one.get("env") or ()}


def _has_old_locales(observed: Observed) -> bool:
    """True if the members ask Spilo for a sort order that no other image has. A value from a Secret is unknown."""
    template = fields(observed.statefulset.spec.template) if observed.statefulset is not None else {}
    return _variables(template.get("spec") or {}).get(OLD_LOCALES) in ("true", "")


def _leader_runs(observed: Observed, ctx: Context) -> bool:
    """True if a healthy leader has the desired image and extensions, as after a rolling update that is reverted."""
    leader = observed.leader
    pod = observed.child("Pod", leader.name) if leader is not None and leader.is_healthy else None
    if not isinstance(pod, Pod):
        return False
    running = delivered(pod)
    return (running.image, running.extensions) == (postgres_image(ctx), extensions_value(ctx))


def _override(observed: Observed) -> str:
    return observed.resource.metadata.annotations.get(CHECK_OVERRIDE, "") if observed.resource is not None else ""


def _is_stopped(observed: Observed) -> bool:
    return (observed.statefulset is not None and not observed.statefulset.spec.replicas) or is_being_restored(observed)


def _is_broken(observed: Observed) -> bool:
    """True if no member is healthy, and one of them fails to start. An evicted pod or a lost node does not count."""
    return not any(one.is_healthy for one in observed.instances) and any(map(_fails, observed.instances))


def _fails(instance: Instance) -> bool:
    crashes = not instance.running and instance.has_container_error
    return not instance.terminating and not instance.lost and (crashes or bool(instance.start_failure))


def _rollback_version(observed: Observed, ctx: Context, present: Delivered | None) -> str:
    """Return the version of the data from before an upgrade, if an image that it may use is being replaced."""
    if present is None:
        return ""
    images = {entry.name: entry.image for entry in present.entries}
    stay = all(images.get(one.name, one.image) == one.image for one in ctx.postgresql.spec.extensions or ())
    if stay and present.image == postgres_image(ctx):
        return ""
    kept = filter(None, map(previous_data, observed.instances))
    return next((one.version for one in kept if one.precedes_upgrade(observed.server_version)), "")
