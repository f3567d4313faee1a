"""Render the page "When pods restart" from :mod:`pgherd.plan.members.causes`, for ``reference_docs.py``."""

from __future__ import annotations

from collections.abc import Iterable

from pgherd.fields.operation_kinds import KINDS
from pgherd.plan.members.causes import RECREATE_POD, RESTART_POSTGRESQL, Cause

PAGE = """\
# When pods restart

<!-- Generated from plan/members/causes.py and fields/operation_kinds.py by reference_docs.py. Do not edit. -->

This page lists every reason for which the operator recreates a database pod or restarts PostgreSQL.
`pgherd plan --why` shows the reason before a change, and `pgherd why NAME` shows it afterwards.

## The pod is recreated

Pods are recreated one at a time. The primary goes last, after a switchover. A single-member cluster is down until its
new pod is running.

| Message | Cause |
|---|---|
{recreate}

## PostgreSQL restarts in its pod

Members restart one at a time, without a switchover. Replicas go first, unless a hot standby limit such as
`max_connections` is lowered.

| Message | Cause |
|---|---|
{restart}

## You request an operation

| Action of the [PostgresOperation](postgresoperation.md) | Effect |
|---|---|
{operations}

## Restarts that the operator does not plan

Kubernetes evicts pods and restarts containers that exit or run out of memory. Patroni restarts a crashed server and
demotes a primary that loses its leader lock. Use `kubectl describe pod` and `pgherd logs NAME` to find these causes.
"""


def restarts_page() -> str:
    operations = "\n".join(f"| `{action}` | {kind.restarts} |" for action, kind in KINDS.items() if kind.restarts)
    return PAGE.format(recreate=_rows(RECREATE_POD), restart=_rows(RESTART_POSTGRESQL), operations=operations)


def _rows(causes: Iterable[Cause]) -> str:
    return "\n".join(f"| `{cause.message}` | {cause.explanation} |" for cause in causes)
