"""Recognizes a change with which a member did not start, for as long as the manifest asks for the same change.

Invariant: the members get the recorded pod template and parameters, and the rest of the manifest still applies.
:mod:`pgherd.plan.members.last_working` keeps the record.
"""

from __future__ import annotations

from dataclasses import replace

from pgherd.desired.annotations import custom_pod_annotations
from pgherd.desired.context import Context
from pgherd.desired.pods.statefulset import desired_statefulset
from pgherd.errors import ManifestError
from pgherd.facts.minor_versions import data_writer
from pgherd.facts.objects import fingerprint
from pgherd.facts.observed import Observed
from pgherd.facts.records.last_working import FailedChange, LastWorking, read_record, record_name
from pgherd.plan.comparison.template import images, template_digest
from pgherd.plan.steps import Manifest
from pgjobs.older_servers import harms


def with_last_working(observed: Observed, ctx: Context) -> Context:
    """Return the context with the record, and with the failed change if the members return to it."""
    record = read_record(observed.child("Secret", record_name(ctx.name)))
    if record is None or record.uid != ctx.uid or observed.server_version not in ("", record.version):
        return ctx
    try:
        ctx = replace(ctx, last_working=record, requested_template=_digest(ctx))
    except ManifestError:
        return replace(ctx, last_working=record)  # the concern of the StatefulSet reports it
    if is_too_old(observed, record):
        return ctx
    # A template that refers to a missing object cannot be the correction.
    if record.failed is not None and (_is_requested(ctx, record.failed) or ctx.verdicts.against_new_pods):
        return replace(ctx, failed_change=record.failed)
    return ctx


def is_too_old(observed: Observed, record: LastWorking) -> bool:
    """True if a newer server has written the data since, and the recorded one would harm it."""
    writer = data_writer(observed)
    return record.server is not None and writer is not None and harms(record.server, writer)


def with_working_template(ctx: Context, statefulset: Manifest) -> Manifest:
    """Return the StatefulSet with the recorded pod template if the members return to it."""
    if ctx.failed_change is None or ctx.last_working is None:
        return statefulset
    return {**statefulset, "spec": {**statefulset["spec"], "template": ctx.last_working.template}}


def _digest(ctx: Context) -> str:
    """Identify all that a new pod gets. Inherited annotations do not count, because tools change them often."""
    statefulset = desired_statefulset(replace(ctx, credentials={}))  # a rotated password is no correction
    return fingerprint.intent(
        {
            "template": template_digest(statefulset["spec"]["template"]),
            "images": images(statefulset),
            "annotations": custom_pod_annotations(ctx),
            **{claim["metadata"]["name"]: claim["spec"] for claim in statefulset["spec"]["volumeClaimTemplates"][1:]},
        }
    )


def _is_requested(ctx: Context, failed: FailedChange) -> bool:
    written = ctx.postgresql.spec.postgresql.parameters or {}
    return failed.digest == ctx.requested_template and failed.parameters.items() <= written.items()
