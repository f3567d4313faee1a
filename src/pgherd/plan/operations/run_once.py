"""Keeps an operation from running again when a tool applies its file again, or restores it from a backup.

Invariant: if an operation can discard data or move the lead, its name is recorded on the cluster's resource before its
first step. Its own status is not enough, because a recreated object has none. An operation of pgherd needs no record:
no tool has its file, and it names the UID of the resource, which a restored namespace does not keep.

The data can outlive its resource, so each claim has a copy of the declared names. A new resource starts with those.

The operator deletes only operations that no tool would create again. The newest :data:`KEPT` of those stay, for at most
:data:`KEPT_FOR`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

import msgspec

from pgherd.api.operation import KIND
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.volumes.volume_kinds import DATA
from pgherd.plan.annotate import annotate, annotate_cluster
from pgherd.plan.cluster import Cluster
from pgherd.plan.operations.pod_job import only_checks
from pgherd.plan.operations.progress import Progress, failed
from pgherd.plan.steps import Delete, PatchObject
from pgjobs.keys import OPERATIONS_RUN

ONCE = "an operation runs once for each name"
KEPT = 20
KEPT_FOR = timedelta(days=30)
LONGEST_RECORD = 64 * 1024
"""Characters. Kubernetes allows four times as many in all annotations of an object."""


class Record(msgspec.Struct, frozen=True, omit_defaults=True):
    """The names of the operations that have run. A ``generated`` name stays only as long as its object."""

    declared: tuple[str, ...] = ()
    generated: tuple[str, ...] = ()


def refuse_repetition(cluster: Cluster, operation: PostgresOperation) -> Progress | None:
    """Fail an operation that has not begun, unless the record shows that it is the first of its name."""
    if operation.stage is not None or not _runs_once(operation):
        return None
    record, name = _read(cluster), operation.metadata.name
    annotation = f"the annotation {OPERATIONS_RUN} of postgresql {cluster.observed.key.name}"
    if record is None:
        return failed(f"{annotation} is invalid, so {name} may have run before. To fix: remove it, and use a new name")
    if name in record.declared or name in record.generated:
        return failed(f"{name} has run before or has failed, and is not repeated. To repeat it, give it another name")
    if len(_text(cluster)) > LONGEST_RECORD:
        return failed(f"{annotation} is full. To fix: remove the names that no file declares, and use a new name")
    return None


def record_names(cluster: Cluster, starting: Iterable[PostgresOperation]) -> Iterator[PatchObject]:
    """Record the operations that have begun or ended, and those that are ``starting`` or ending in this pass."""
    record, operations = _read(cluster), cluster.observed.operations
    if record is None or operations is None:
        return
    past = (one for one in operations if one.stage is not None or one.is_finished)
    due = [one for one in (*past, *starting) if _runs_once(one)]
    present = {one.metadata.name for one in operations}
    declared = (*record.declared, *(one.metadata.name for one in due if not one.metadata.generate_name))
    generated = (*record.generated, *(one.metadata.name for one in due if one.metadata.generate_name))
    generated = tuple(name for name in generated if name in present)
    updated = Record(tuple(dict.fromkeys(declared)), tuple(dict.fromkeys(generated)))
    if updated != (record if _text(cluster) else Record()):
        yield annotate_cluster(cluster.observed, {OPERATIONS_RUN: _encoded(updated)}, ONCE)


def copy_names(cluster: Cluster) -> Iterator[PatchObject]:
    """Copy the resource's declared names to the claims."""
    record = _read(cluster)
    if record is None:
        return
    text = _encoded(Record(record.declared))
    for claim in cluster.observed.volumes_of(DATA).claims.values():
        if claim.metadata.annotations.get(OPERATIONS_RUN) != text and not claim.metadata.deleting:
            yield annotate(claim, {OPERATIONS_RUN: text}, ONCE, "record the operations that have run")


def delete_finished(cluster: Cluster) -> Iterator[Delete]:
    """Delete old operations that pgherd has created, or that have a generated name."""
    operations = cluster.observed.operations or ()
    finished = (one for one in operations if one.is_finished and (one.is_of_pgherd or one.metadata.generate_name))
    newest_first = sorted(finished, key=lambda one: (_ended(one), one.metadata.name), reverse=True)
    for position, operation in enumerate(newest_first):
        ended = _ended(operation)
        is_old = bool(ended) and cluster.now - datetime.fromisoformat(ended) > KEPT_FOR
        if (position >= KEPT or is_old) and not operation.metadata.deleting:
            yield Delete(
                reason="its retention period is over" if is_old else f"the newest {KEPT} are kept",
                kind=KIND,
                namespace=operation.metadata.namespace,
                name=operation.metadata.name,
                uid=operation.metadata.uid,
            )


def _runs_once(operation: PostgresOperation) -> bool:
    return operation.kind.runs_once and not only_checks(operation) and not operation.is_of_pgherd


def _ended(operation: PostgresOperation) -> str:
    return operation.status.completion_time or operation.metadata.creation_timestamp or ""


def _text(cluster: Cluster) -> str:
    resource = cluster.observed.resource
    return resource.metadata.annotations.get(OPERATIONS_RUN, "") if resource is not None else ""


def _read(cluster: Cluster) -> Record | None:
    """Return the resource's record, or else that of the claims. Return None if the resource's is unreadable."""
    if text := _text(cluster):
        return _decoded(text)
    claims = cluster.observed.volumes_of(DATA).claims.values()
    copies = (_decoded(claim.metadata.annotations.get(OPERATIONS_RUN, "{}")) for claim in claims)
    return Record(tuple(dict.fromkeys(name for copy in copies if copy for name in copy.declared)))


def _decoded(text: str) -> Record | None:
    try:
        return msgspec.json.decode(text, type=Record)
    except msgspec.MsgspecError:
        return None


def _encoded(record: Record) -> str | None:
    return msgspec.json.encode(record).decode() if record != Record() else None
