"""Creates and follows ``PostgresOperation`` objects."""

from __future__ import annotations

import secrets
from collections.abc import AsyncIterator, Mapping
from typing import Any

import msgspec

from pgherd.client.refusals import USER_ROLES
from pgherd.client.session import LightSession, ReadingSession
from pgherd.errors import Forbidden, NotFound, PgherdError, ReadOnly
from pgherd.facts.objects import decoding
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.kube.reader import Selection
from pgherd.kube.resources import POSTGRES_OPERATIONS, POSTGRESQLS
from pgjobs.keys import CREATED_BY

BEGINS_WITHIN = 600
"""Seconds after which a requested operation that has not started is abandoned."""


async def operation_manifest(
    session: LightSession,
    cluster: str,
    action: str,
    arguments: Mapping[str, str],
    after: Mapping[str, Any] | None = None,
) -> dict[str, Any]:
    """Build the manifest of an operation, which waits for the cluster's current manifest.

    With ``after``, it waits for the result of that merge patch, which the caller is about to send.
    """
    ref = POSTGRESQLS.at(session.namespace, cluster)
    resource = await (session.kube.get(ref) if after is None else session.kube.try_patch(ref, after))
    return {
        "apiVersion": POSTGRES_OPERATIONS.api_version,
        "kind": POSTGRES_OPERATIONS.kind,
        "metadata": {
            "name": f"{cluster}-{action.lower()}-{secrets.token_hex(3)}",
            "namespace": session.namespace,
            "annotations": {CREATED_BY: "command"},
        },
        "spec": {
            "cluster": cluster,
            "action": action,
            "arguments": {name: value for name, value in arguments.items() if value},
            "manifestGeneration": resource.metadata.generation,
            "manifestUid": resource.metadata.uid,
            "startingDeadlineSeconds": BEGINS_WITHIN,
        },
    }


def as_operation(manifest: Mapping[str, Any]) -> PostgresOperation:
    """The manifest as the planner sees it, for a forecast."""
    return decoding.decode(PostgresOperation, msgspec.json.encode(manifest))


async def request(session: LightSession, cluster: str, manifest: Mapping[str, Any]) -> PostgresOperation:
    """Create the operation. If the CRD or the permission is missing, raises PgherdError with a workaround."""
    around = f"or use Patroni's own tool in a pod: kubectl exec {cluster}-0 -- patronictl"
    try:
        return await session.kube.create(POSTGRES_OPERATIONS, manifest)
    except ReadOnly:
        raise
    except NotFound as error:
        raise PgherdError(f"{error}. To fix: pgherd crd | kubectl apply --server-side -f -; {around}") from None
    except Forbidden as error:
        right = f"ask for permission to create postgresoperations.pgherd.io ({USER_ROLES})"
        raise Forbidden(f"{error}. To fix: {right}; {around}", code=error.code) from None


async def progress(session: LightSession, operation: PostgresOperation) -> AsyncIterator[PostgresOperation]:
    """Yield the operation's current state until it finishes. Raises PgherdError if it is deleted."""
    ref = POSTGRES_OPERATIONS.at(session.namespace, operation.metadata.name)
    while True:
        present = await session.kube.find(ref)
        if present is None:
            raise PgherdError(f"{ref} was deleted before it ended")
        yield present
        if present.is_finished:
            return


async def of_cluster(session: ReadingSession, cluster: str) -> list[PostgresOperation]:
    """A cluster's operations, newest first. Empty if the CRD or the permission is missing."""
    try:
        objects = await session.kube.list(POSTGRES_OPERATIONS, Selection(session.namespace))
    except NotFound:
        return []
    except Forbidden as refusal:
        session.unread.add("operations", refusal)
        return []
    mine = [operation for operation in objects if operation.spec.cluster == cluster]
    return sorted(mine, key=lambda operation: operation.metadata.creation_timestamp or "", reverse=True)
