"""Applies :mod:`.decision` to a cluster, and words each obstacle with a cure that works in that state."""

from __future__ import annotations

from collections.abc import Container, Iterator

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.observed import Observed
from pgherd.facts.records.previous_copies import Rows
from pgherd.facts.volumes.volume_kinds import KINDS
from pgherd.plan.previous_data.decision import Deletion, Obstacle, decide, rollbacks_ahead
from pgherd.plan.previous_data.records import PreviousCopy, previous_copies, switches


def why_not_delete(observed: Observed, members: Container[str], deletion: Deletion) -> str:
    """Return why the copies of these members must stay, and the cure; empty if they may all be deleted."""
    copies = (kept for kept in previous_copies(observed) if kept.member in members)
    return next(filter(None, (why_kept(observed, kept, deletion) for kept in copies)), "")


def obstacle_to_deletion(observed: Observed, kept: PreviousCopy, deletion: Deletion) -> Obstacle | None:
    return decide(kept.copy, deletion, _unfinished(observed))


def why_kept(observed: Observed, kept: PreviousCopy, deletion: Deletion, command: str = "") -> str:
    """Return why this copy must stay, and the cure; empty if it may be deleted. See :func:`describe`."""
    match obstacle_to_deletion(observed, kept, deletion):
        case None:
            return ""
        case Obstacle.NOT_NAMED | Obstacle.NEWER:
            problem = f"{kept.member} keeps previous data that the request did not mean"
            return f"{problem}. To fix: check the cluster, and repeat {_command(observed, kept, command)} --confirm"
        case Obstacle.ROLLBACK_WAITS:
            rollback = next(rollbacks_ahead(deletion, _unfinished(observed)))
            name = rollback.metadata.name
            fix = _cure(observed, kept, command) if rollback.is_running else f"kubectl delete postgresoperation {name}"
            return f"{name} may need the previous data in {kept.member}. To fix: {fix}"
        case Obstacle.UNIQUE_ROWS | Obstacle.ROLLBACK_PERIOD:
            return describe(observed, kept, command)


def describe(observed: Observed, kept: PreviousCopy, command: str = "") -> str:
    """Say that a copy is in the way. ``command`` is ``upgrade`` or ``restore``, which have the same flags."""
    if kept.copy.diverged:
        return f"{kept.member} keeps commits that the cluster lacks. To fix: {release_command(observed, kept)}"
    keeps = "has not reported whether it keeps" if kept.copy.rows is Rows.UNKNOWN else "keeps"
    return f"{kept.member} {keeps} previous data. To fix: {_cure(observed, kept, command)}"


def release_command(observed: Observed, kept: PreviousCopy) -> str:
    """Return the command that gives up a copy of diverged data."""
    key = observed.key
    return f"pgherd restore -n {key.namespace} {key.name} --confirm --diverged {kept.copy.identifier}"


def in_the_way(observed: Observed, *, of_volumes: bool = False) -> Iterator[PreviousCopy]:
    """Yield the copies that an operation must consider. It does not touch the retained claims of removed members.

    A finished copy of diverged data concerns only an operation that replaces the volumes.
    """
    declared = observed.manifest.spec.number_of_instances if isinstance(observed.manifest, Postgresql) else 0
    count = max(declared, observed.statefulset.spec.replicas if observed.statefulset is not None else 0)
    members = {f"{observed.key.name}-{ordinal}" for ordinal in range(count)} | {one.name for one in observed.instances}
    copies = (kept for kept in previous_copies(observed) if kept.member in members and not kept.is_settled)
    return (kept for kept in copies if of_volumes or not kept.copy.diverged or kept.copy.lacks)


def _cure(observed: Observed, kept: PreviousCopy, command: str) -> str:
    """Return how the user can give up this copy.

    A confirmation waits for a running switch, which in turn may wait for this very member. A member that fails to
    start is not asked to.
    """
    switch = next((one for one in _unfinished(observed) if one.is_running and switches(one)), None)
    confirm = f"{_command(observed, kept, command)} --confirm"
    may_start = not any(one.name == kept.member and one.fails_to_start for one in observed.instances)
    if switch is None and kept.reporter:
        return f"{confirm}, or --back"
    if switch is None:
        return f"{confirm} gives it up{'. Or start that member' if may_start else ''}"
    if kept.reporter:
        return f"wait for {switch.metadata.name}, then run {confirm}"
    claims = (observed.claim_used_by(kept.member, kind) for kind in KINDS)
    objects = [f"pvc/{claim.metadata.name}" for claim in claims if claim is not None]
    objects += [f"pod/{one.name}" for one in observed.instances if one.name == kept.member]
    return f"{'start that member, or ' if may_start else ''}give up its volume with kubectl delete {' '.join(objects)}"


def _command(observed: Observed, kept: PreviousCopy, command: str) -> str:
    return f"pgherd {command or ('upgrade' if kept.copy.rows is Rows.CARRIED else 'restore')} {observed.key.name}"


def _unfinished(observed: Observed) -> list[PostgresOperation]:
    return [one for one in observed.operations or () if not one.is_finished]
