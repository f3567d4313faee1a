"""Compares the manifest's extensions with those of the members, and finds the result of their check."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from pgherd.api.manifest.extensions import Extension
from pgherd.desired.context import Context
from pgherd.desired.extension_check import CONTAINER, check_name, own_libraries, postgres_image
from pgherd.desired.pods.extensions import extensions_value
from pgherd.facts import decoding
from pgherd.facts.extensions import VARIABLE, Delivered, delivered
from pgherd.facts.observed import Observed
from pgherd.facts.pods import Pod
from pgherd.facts.upgrades import previous_data


def with_delivery(observed: Observed, ctx: Context) -> Context:
    """Choose between image volumes and init containers.

    Unchanged extensions keep their delivery, so that a Kubernetes upgrade restarts nothing. Otherwise it is the one
    that passed the check.
    """
    if not ctx.postgresql.spec.extensions:
        return ctx
    ctx = replace(ctx, rollback_version=_rollback_version(observed, ctx))
    current = _unchanged(observed, ctx)
    mounts = current.image_volumes if current else has_passed(check_pod(observed, ctx, image_volumes=True))
    return replace(ctx, image_volumes=mounts)


def needs_check(observed: Observed, ctx: Context) -> bool:
    """True if the members would get other extensions, or the same ones with another PostgreSQL image.

    Removing the last extension needs a check only if a parameter may still load one of its libraries.
    """
    if ctx.postgresql.spec.extensions:
        return _unchanged(observed, ctx) is None
    return bool(own_libraries(ctx)) and any(one.extensions for one in _in_effect(observed))


def is_unproven(observed: Observed, ctx: Context) -> bool:
    """True if a check is needed and has not passed."""
    return needs_check(observed, ctx) and not any(
        has_passed(check_pod(observed, ctx, image_volumes=mounts)) for mounts in (True, False)
    )


def lacking_members(observed: Observed, ctx: Context) -> list[str]:
    """Return the pods whose extensions are not yet those of the manifest."""
    return [pod.metadata.name for pod in observed.pods if delivered(pod.spec).extensions != extensions_value(ctx)]


def check_pod(observed: Observed, ctx: Context, *, image_volumes: bool) -> Pod | None:
    pod = observed.child("Pod", check_name(ctx, image_volumes=image_volumes))
    return pod if isinstance(pod, Pod) else None


def has_passed(pod: Pod | None) -> bool:
    """Look at the container instead of the phase, because an injected sidecar may never exit."""
    status = pod.container(CONTAINER) if pod is not None else None
    return status is not None and status.state.terminated is not None and not status.state.terminated.exit_code


def entries_in_effect(observed: Observed) -> tuple[Extension, ...]:
    """Return ``spec.extensions`` as the pod template has them."""
    return next((one.entries for one in _in_effect(observed) if one.extensions), ())


def _rollback_version(observed: Observed, ctx: Context) -> str:
    """Return the version of the data from before an upgrade, if an image that it may use is being replaced."""
    images = {entry.name: entry.image for entry in entries_in_effect(observed)}
    if all(images.get(one.name, one.image) == one.image for one in ctx.postgresql.spec.extensions or ()):
        return ""
    kept = filter(None, map(previous_data, observed.instances))
    return next((one.version for one in kept if one.is_older_than(observed.server_version)), "")


def _unchanged(observed: Observed, ctx: Context) -> Delivered | None:
    desired = (extensions_value(ctx), postgres_image(ctx))
    return next((one for one in _in_effect(observed) if (one.extensions, one.image) == desired), None)


def _in_effect(observed: Observed) -> Iterator[Delivered]:
    """Yield the StatefulSet's extensions, or the pods' while it is being replaced."""
    if observed.statefulset is None:
        yield from (delivered(pod.spec) for pod in observed.pods)
    elif VARIABLE.encode() in (template := bytes(observed.statefulset.spec.template)):
        yield delivered(decoding.decode(Pod, template).spec)
