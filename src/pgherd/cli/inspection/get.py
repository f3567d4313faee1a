"""``pgherd get``: lists clusters with the CRD's printer columns, like kubectl, or with their audit."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import compress
from typing import Any

from pgdiagnosis.units import quantity
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.selection import ClusterSelection
from pgherd.client.objects import Object, age, at_path, conditions_of
from pgherd.client.recovery.expiry import describe_clone
from pgherd.client.views.audit import ClusterAudit, audit_of, cells
from pgherd.client.views.overview import describe_deletion
from pgherd.columns import POSTGRESQL_COLUMNS
from pgherd.conditions.details import details_of
from pgherd.conditions.names import Reason
from pgherd.conditions.problems import problems
from pgherd.facts.rollout_slots import skip_advice
from pgjobs.keys import ROLLOUT_GROUP

STATUS = ".status.PostgresClusterStatus"
WIDE_ONLY = ("TEAM", "CPU-REQUEST", "MEMORY-REQUEST", "PRIMARY", "RUNNING-VERSION")
OPTIONAL = ("VOLUME", "AGE", "VERSION", "READY", "PODS", "READY-MEMBERS")
"""The order in which columns make room for long names."""
_CONDITION = re.compile(r'\.status\.conditions\[\?\(@\.type=="(\w+)"\)\]\.status')


async def show(invocation: Invocation, selection: ClusterSelection, form: Format) -> None:
    """Print the selected clusters."""
    everywhere = selection.everywhere
    async with invocation.reading() as session:
        clusters = await selection.read(session)
        if form.for_programs:
            plain = [_without_managers(cluster) for cluster in clusters]
            single = len(selection.names) == 1
            output.data(plain[0] if single else {"apiVersion": "v1", "kind": "List", "items": plain}, form)
            return
        if not clusters:
            output.note(selection.describe_absence(session))
            return
        headers = [
            *(["NAMESPACE"] if everywhere else []),
            "NAME",
            *(column.upper() for column, _, _ in POSTGRESQL_COLUMNS),
        ]
        headers += ["MESSAGE"] if form is Format.WIDE else []
        rows = [_row(obj, everywhere, form) for obj in clusters]
        if any(groups := [(obj["metadata"].get("labels") or {}).get(ROLLOUT_GROUP) for obj in clusters]):
            headers.append("ROLLOUT-GROUP")
            rows = [[*row, group or "last"] for row, group in zip(rows, groups, strict=True)]
        _table(headers, rows, form)
        for reason, count in _waiting(clusters).items():
            output.note(f"{quantity(count, 'cluster')} waiting: {reason}", style="yellow")
        if names := [_subject(cluster, everywhere) for cluster in clusters if _has_no_backups(cluster)]:
            output.note(f"no backups, so the volumes have the only copy: {', '.join(names)}", style="yellow")
        for cluster in clusters:
            _print_notes(invocation, cluster, everywhere, form)


async def show_audit(invocation: Invocation, selection: ClusterSelection, form: Format) -> None:
    """Print the audit of the selected clusters."""
    async with invocation.reading() as session:
        audits = [audit_of(cluster) for cluster in await selection.read(session)]
    if form.for_programs:
        output.result(audits[0] if len(selection.names) == 1 else audits, form)
    elif audits:
        _audit_table(audits, selection.everywhere)
    else:
        output.note(selection.describe_absence(session))


def _audit_table(audits: Sequence[ClusterAudit], everywhere: bool) -> None:
    """No column is optional, because an audit without one would look complete."""
    rows = [{**({"NAMESPACE": one.namespace} if everywhere else {}), "NAME": one.name, **cells(one)} for one in audits]
    headers = [header for header in rows[0] if any(row[header] for row in rows)]
    output.table(headers, [[row[header] or None for header in headers] for row in rows])


def _table(headers: list[str], rows: list[list[object]], form: Format) -> None:
    """Print all columns into a pipe, because scripts count them."""
    is_narrow = _is_narrow(form)
    kept = [not (is_narrow and header in WIDE_ONLY) for header in headers]
    shown = [list(compress(row, kept)) for row in rows]
    output.table(list(compress(headers, kept)), shown, optional=OPTIONAL if is_narrow else ())


def _print_notes(invocation: Invocation, cluster: dict[str, Any], everywhere: bool, form: Format) -> None:
    """Give the most urgent problem of a cluster whose row looks healthy, its deletion, and a clone's expiry."""
    namespace, name = cluster["metadata"]["namespace"], cluster["metadata"]["name"]
    # The command line may name neither the cluster nor its namespace, but a printed command needs both.
    (replace(invocation, namespace=namespace) if everywhere else invocation).complete_printed_commands([name])
    found = problems(conditions_of(cluster).values())
    subject = _subject(cluster, everywhere)
    if deletion := describe_deletion(cluster):
        output.note(f"{subject}: {deletion}", style="yellow")
    elif found and _status(cluster) == "Running" and _is_narrow(form):
        output.note(f"{subject}: {found[0].get('message') or found[0]['type']}", style="yellow")
    if sentence := describe_clone(cluster):
        output.note(f"{name} {sentence}")


def _subject(cluster: Object, everywhere: bool) -> str:
    metadata = cluster["metadata"]
    return f"{metadata['namespace']}/{metadata['name']}" if everywhere else str(metadata["name"])


def _has_no_backups(cluster: Object) -> bool:
    """True if the cluster has no archive. A temporary clone needs none."""
    return conditions_of(cluster).get("BackedUp", {}).get("reason") == Reason.NO_ARCHIVE and not describe_clone(cluster)


def _is_narrow(form: Format) -> bool:
    return output.is_terminal() and form is not Format.WIDE


def _waiting(clusters: list[dict[str, Any]]) -> Counter[str]:
    """Count the clusters that wait for a rollout slot, by reason."""
    reasons: Counter[str] = Counter()
    for cluster in clusters:
        if reason := details_of(conditions_of(cluster).values(), "Progressing").rollout_wait:
            reasons[reason.removesuffix(skip_advice(cluster["metadata"]["name"]))] += 1
    return reasons


def _row(obj: Object, everywhere: bool, form: Format) -> list[object]:
    metadata = obj["metadata"]
    row = [*([metadata["namespace"]] if everywhere else []), metadata["name"]]
    for _, kind, path in POSTGRESQL_COLUMNS:
        value = _value(obj, path)
        row.append(age(str(value)) if kind == "date" and value else "" if value is None else str(value))
    if form is Format.WIDE:
        row.append(_message(conditions_of(obj)))
    return row


def _message(conditions: Mapping[str, Object]) -> str:
    """Name each problem, why a cluster without one is not ready, and what holds a change back."""
    ready = conditions.get("Ready", {})
    shown = [*([ready] if ready.get("status") != "True" else []), *problems(conditions.values())]
    if (rollout := conditions.get("RolledOut", {})).get("reason") == Reason.BLOCKED:
        shown.append(rollout)
    return "; ".join(dict.fromkeys(one["message"] for one in shown if one.get("message")))


def _value(obj: Object, path: str) -> object:
    if condition := _CONDITION.fullmatch(path):
        return conditions_of(obj).get(condition[1], {}).get("status")
    return _status(obj) if path == STATUS else at_path(obj, path)


def _status(obj: Object) -> object:
    """The status column.

    A cluster that is not ready or slow shows the reason instead, unless a change is under way or has failed.
    """
    summary, conditions = at_path(obj, STATUS), conditions_of(obj)
    felt = (conditions.get(kind, {}) for kind in ("Ready", "Responsive"))
    reason = next((one.get("reason") for one in felt if one.get("status") == "False"), None)
    return reason if summary in ("Running", "SyncFailed") and reason else summary


def _without_managers(obj: Mapping[str, Any]) -> dict[str, Any]:
    return {**obj, "metadata": {key: value for key, value in obj["metadata"].items() if key != "managedFields"}}
