"""Removes a temporary clone for ``pgherd clone --refresh``, and keeps its Secrets.

Invariant: the command deletes nothing itself. It asks the operator, which deletes only a cluster whose volumes were
created for a temporary clone (:mod:`pgherd.plan.deletion.temporary_clone`).
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from pgherd.cli import output
from pgherd.cli.delete import await_end
from pgherd.cli.polling import until
from pgherd.client.manifests.apply import change
from pgherd.client.objects import Object
from pgherd.client.session import Session
from pgherd.errors import Conflict
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.keys import CLONE_REFRESH

ACCEPTED_WITHIN = 120.0


async def remove_for_refresh(session: Session, clone: Object) -> None:
    """Wait until the operator has deleted the clone. Raises PgherdError if it does not."""
    name = clone["metadata"]["name"]
    output.note(f"deleting the data of {name}; its Secrets stay")
    request = {"metadata": {"annotations": {CLONE_REFRESH: clone["metadata"]["uid"]}}}
    fix = f"see pgherd status {name}, and check that the operator runs and is as new as this command"
    refusal = f"the operator has not begun to refresh {name}. To fix: {fix}"
    try:
        if await _undeleted(session, clone):
            await change(session.kube, POSTGRESQLS.at(session.namespace, name), request, clone)
        await until(partial(_is_accepted, session, clone), ACCEPTED_WITHIN, refusal)
    finally:
        await _withdraw(session, clone)
    await await_end(session, clone, labels={})  # its finalizer waits for the pod


async def _is_accepted(session: Session, clone: Object) -> bool | None:
    return None if await _undeleted(session, clone) else True


async def _withdraw(session: Session, clone: Object) -> None:
    """Take back a request that is not accepted yet. Later, no command would wait to create the next clone."""
    ref = POSTGRESQLS.at(session.namespace, clone["metadata"]["name"])
    patch = {"metadata": {"annotations": {CLONE_REFRESH: None}}}
    while (present := await _undeleted(session, clone)) and CLONE_REFRESH in present.metadata.annotations:
        with suppress(Conflict):
            await session.kube.patch(ref, patch, version=present.metadata.resource_version)


async def _undeleted(session: Session, clone: Object) -> PostgresqlResource | None:
    """Read the clone again. Return None once its deletion has begun."""
    present = await session.kube.find(POSTGRESQLS.at(session.namespace, clone["metadata"]["name"]))
    if present is None or present.metadata.uid != clone["metadata"]["uid"] or present.metadata.deleting:
        return None
    return present
