"""``pgherd promote``, ``pgherd demote`` and ``pgherd switchover --to-cluster``.

These commands edit ``spec.standby`` and follow the progress. The operator changes roles once no data can be lost,
and moves the standby's slot. An interrupted command can be run again and resumes from the current state.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any

from pgherd.cli import output
from pgherd.cli.actions.operations import perform
from pgherd.cli.actions.tenants import tell_tenants, tenant_warning
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.output import Format
from pgherd.cli.polling import on_interrupt, report_until, time_limit
from pgherd.cli.role_obstacle import ObstacleLimit
from pgherd.client.cluster_pair import password_warnings
from pgherd.client.manifests.edit import ManifestEdit
from pgherd.client.queries import rows
from pgherd.client.results.operations import RoleChange
from pgherd.client.session import Session
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.server_age import read_versions
from pgherd.errors import KubernetesError, PgherdError, Unreachable
from pgherd.facts.instances import PATRONI_STATUS
from pgherd.facts.members import Member, PatroniCluster
from pgherd.facts.reports.replication_reports import data_age, replication_fault
from pgherd.facts.unknown import Unknown
from pgherd.fields.copies import EMPTY_UNLOGGED, NEW_SLOTS
from pgherd.fields.stops import stop_of
from pgherd.patroni.answers import view_of_pods
from pgjobs.keys import PROMOTION_NEEDS, SOURCE_IS_GONE
from pgjobs.older_servers import TAG, harms, parse_version, promotion_refusal
from pgjobs.replication import Cause
from pgjobs.server_versions import COLUMN_VERSIONS
from pgjobs.upkeep import GATE_SETTING

LAST_COMMIT = """SELECT to_char(pg_last_xact_replay_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"')"""
IN_RECOVERY = f"""
SELECT CASE current_setting('{GATE_SETTING}', true) WHEN 'on' THEN 'closed' ELSE left(pg_is_in_recovery()::text, 1) END
"""
"""A new primary that still rejects clients has reached neither role."""
USUAL_HANDOVER = 30.0
"""Seconds in which a switch prints no obstacle. Each side waits for the other, and the cures would offer --force."""
STATUS_LAG = 15.0
"""Seconds for which the status may still name an obstacle that the user has removed in the other cluster."""


@dataclass(frozen=True)
class RoleOptions:
    """Options shared by these commands."""

    yes: bool = False
    force: bool = False
    form: Format = Format.TABLE
    timeout: float | None = None


@contextlib.asynccontextmanager
async def _reporting(change: RoleChange, options: RoleOptions) -> AsyncIterator[None]:
    """Limit the time of the block that waits for the roles, and print the result however it ends."""
    with output.results(options.form) as results:
        results.record(change.namespace, change)
        async with time_limit(options.timeout):
            yield
        results.record(change.namespace, replace(change, is_done=True))


async def promote(invocation: Invocation, name: str, options: RoleOptions) -> None:
    """Remove ``spec.standby`` and wait until the cluster accepts writes."""
    force, yes = options.force, options.yes
    async with invocation.session() as session:
        seen = await find(session, name)
        warning = " Its source is not checked, so both clusters may accept writes, or rows be lost." if force else ""
        members = await read_members(session, name)
        if harm := await _harm_of_older_server(session, name, members):
            if not force:
                raise PgherdError(harm)
            output.note(harm, style="yellow")
        data = await _data_age(session, members) + changed_parameters(members.view)
        edit = _source_edit(session, seen, None)
        await _require_members(edit)
        edit.announce(output.warn)
        output.note(f"{EMPTY_UNLOGGED} {NEW_SLOTS}")
        confirm(f"Promote the standby cluster {session.namespace}/{name} on {session.server}? {data}{warning}", yes=yes)
        if yes:
            output.note(data, style="yellow")  # no question was shown
            await ManifestEdit(session, seen, _promotion(None)).send()
        else:
            await _promote_as_shown(session, seen, members)
        async with _reporting(RoleChange(session.namespace, promoted=name), options):
            if force:
                await perform(session, name, "Promote", {})
            await _wait(edit, "f", "accepts writes")
        await tell_tenants(invocation, session, name, (seen["spec"].get("standby") or {}).get("standby_host") or "")


async def _promote_as_shown(session: Session, seen: Mapping[str, Any], shown: Members) -> None:
    """Remove ``spec.standby``. Raises PgherdError if the question's statement is no longer true."""
    name = seen["metadata"]["name"]
    if _keeps_up(shown):
        shown = await read_members(session, name)
        if not _keeps_up(shown):
            problem = f"{name} no longer keeps up with its source, so it was not promoted"
            raise PgherdError(f"{problem}. To fix: repeat the command, which shows the age of its data")
    generation = seen["metadata"]["generation"] + ("standby" in seen["spec"])
    position = shown.leader.position if shown.leader is not None else None
    needs = f"{generation} {position}" if position else None
    await ManifestEdit(session, seen, _promotion(needs)).send(as_seen=True)


def _promotion(needs: str | None) -> dict[str, Any]:
    """Return the patch of the manifest. It replaces the promise and the confirmation of an earlier attempt."""
    annotations = {PROMOTION_NEEDS: needs, SOURCE_IS_GONE: datetime.now(UTC).isoformat()}
    return {"metadata": {"annotations": annotations}, "spec": {"standby": None}}


def _keeps_up(members: Members) -> bool:
    """True if the standby leader reports that it has all of its source's data."""
    return members.leader is not None and data_age(_leader_report(members), time.time()) == 0


def _leader_report(members: Members) -> Member | None:
    view = members.view
    if isinstance(view, Unknown):
        view = view_of_pods(
            {pod.metadata.name: pod.metadata.annotations.get(PATRONI_STATUS, "") for pod in members.pods}
        )
    return view.member(members.leader.name) if members.leader else None


async def _harm_of_older_server(session: Session, name: str, members: Members) -> str:
    """Return why the operator would hold the promotion back for the leader's minor version, or an empty string."""
    leader = _leader_report(members)
    writer = parse_version(leader.tags.get(TAG)) if leader else None
    if leader is None or writer is None or not writer.has(COLUMN_VERSIONS):
        return ""
    server = (await read_versions(session, members)).of_members.get(leader.name)
    return promotion_refusal(name, server, writer) if server and harms(server, writer) else ""


async def _data_age(session: Session, members: Members) -> str:
    """Say how old the data is. If the pod's report does not, its server knows the last commit."""
    leader = members.leader
    if leader is None:
        return "Its data is of unknown age: no standby leader runs."
    if not leader.data:
        return f"{leader.name} is a primary already."
    commit = ""
    with contextlib.suppress(PgherdError):
        for replayed in await rows(session, leader.name, members.superuser, LAST_COMMIT, timeout=10):
            commit = f" Its last replayed commit is from {replayed}."
    loss = "" if _keeps_up(members) else " Any later commits stay on its source, and will be missing here."
    return f"Its data is {leader.data}.{commit}{loss}"


def changed_parameters(view: PatroniCluster | Unknown) -> str:
    """Name what the restart after a promotion changes. A standby runs with its source's limits if those are higher."""
    leader = view.leader if isinstance(view, PatroniCluster) else None
    if leader is None or not leader.pending_changes:
        return ""
    changes = ", ".join(f"{one.parameter} from {one.old} to {one.new}" for one in leader.pending_changes)
    return f" The promotion changes {changes}. To keep a value, set it in spec.postgresql.parameters."


async def demote(invocation: Invocation, name: str, source: str, options: RoleOptions) -> None:
    """Write ``source`` into ``spec.standby``, and wait until the cluster follows it."""
    async with invocation.session() as session:
        edit = _source_edit(session, await find(session, name), source)
        await _require_members(edit)
        edit.announce(output.warn)
        loss = " Data that the new source does not have will be lost." if options.force else ""
        confirm(
            f"Make {session.namespace}/{name} on {session.server} a standby of {source}? Its writes stop.{loss}",
            yes=options.yes,
        )
        await edit.send()
        async with _reporting(RoleChange(session.namespace, demoted=name, source=source), options):
            if options.force:
                await _discard_own_data(edit)
            await _wait(edit, "t", f"follows {source}")


async def _discard_own_data(edit: ManifestEdit) -> None:
    """Force the demotion. If the operator refuses, take the edit back."""
    try:
        await perform(edit.session, edit.name, "Demote", {})
    except (KubernetesError, Unreachable):
        raise  # the operation may still run
    except PgherdError:
        await replace(edit, patch={"spec": {"standby": edit.seen["spec"].get("standby")}}).send()
        raise


async def exchange(invocation: Invocation, name: str, other: str, options: RoleOptions) -> None:
    """Promote the standby cluster ``other`` and make ``name`` its standby.

    ``name`` stops first, so no row is lost; writes stop until ``other`` is promoted.
    """
    async with invocation.session() as session:
        source, begun = await _source(session, other), await _source(session, name) == other
        if source != name and not (begun and not source):
            raise PgherdError(
                f"{other} is not a standby cluster of {name}: its spec.standby.standby_host is not {name}"
            )
        members = await read_members(session, other) if source else None
        if members and (
            harm := _other_data(name, other, members) or await _harm_of_older_server(session, other, members)
        ):
            raise PgherdError(harm)
        demotion = _source_edit(session, await find(session, name), other)
        promotion = _source_edit(session, await find(session, other), None)
        await _require_members(demotion)
        await _require_members(promotion)
        demotion.announce(output.warn)
        promotion.announce(output.warn)
        for warning in await password_warnings(session, name, other) if source else ():
            output.warn(warning)
        confirm(
            f"Promote {other} and make {session.namespace}/{name} on {session.server} its standby? Writes pause for"
            f" several seconds. {EMPTY_UNLOGGED} {NEW_SLOTS}{await tenant_warning(session, name)}",
            yes=options.yes,
        )
        again = f"pgherd switchover {name} --to-cluster {other} -n {session.namespace}"
        with on_interrupt(
            f"the switchover is incomplete; both clusters may be read-only. To fix: {again}", BaseException
        ):
            await demotion.send()
            async with _reporting(RoleChange(session.namespace, other, name, source=other), options):
                await _wait(demotion, "t", f"follows {other}", patience=USUAL_HANDOVER)
                await promotion.send()
                await _wait(promotion, "f", "accepts writes", earlier=demotion, patience=USUAL_HANDOVER)
        await tell_tenants(invocation, session, other, name)
        output.say(f"to switch back: pgherd switchover {other} --to-cluster {name}")


async def _require_members(edit: ManifestEdit) -> None:
    """Raise PgherdError for a stopped cluster. The command would wait for a role that no member can take."""
    session, stop = edit.session, stop_of(edit.name, edit.seen["spec"])
    if stop is None:
        return
    is_overruled = not edit.seen["spec"].get("hibernated") and (await read_members(session, edit.name)).rows
    if not is_overruled:
        raise PgherdError(
            f"{edit.name} {stop.state}, so it cannot change its role. To fix: run {stop.start_command} "
            f"-n {session.namespace}, and repeat this command. If its standby was promoted meanwhile, recreate it as a "
            "standby instead"
        )


def _other_data(name: str, other: str, members: Members) -> str:
    """Return why the standby cluster can never take over from its source; empty if it may."""
    fault = replication_fault(_leader_report(members))
    if fault is None or fault.cause not in (Cause.OTHER_DATA, Cause.DIVERGED):
        return ""
    return f"{other} no longer follows {name}, and cannot catch up. To fix: see pgherd status {other}"


async def _source(session: Session, name: str) -> str:
    """The standby's source: a cluster in this namespace, or a host. Empty if it has none."""
    standby = (await find(session, name))["spec"].get("standby") or {}
    host = str(standby.get("standby_host") or "")
    cluster, _, place = host.partition(".")
    return cluster if place.partition(".")[0] in ("", session.namespace) else host


def _source_edit(session: Session, seen: Mapping[str, Any], source: str | None) -> ManifestEdit:
    """Return the edit that sets the standby's source, or removes ``spec.standby`` if ``source`` is None."""
    return ManifestEdit(session, seen, {"spec": {"standby": {"standby_host": source} if source else None}})


async def _wait(
    edit: ManifestEdit, in_recovery: str, what: str, *, earlier: ManifestEdit | None = None, patience: float = 0
) -> None:
    """Print what the operator waits for, until the leader's server says ``in_recovery``: ``t`` or ``f``.

    Raises PgherdError if the edit, or the ``earlier`` one that it needs, is taken back, or if an obstacle does not end
    by itself. For ``patience``, see :func:`report_until`.
    """
    session, name, limit = edit.session, edit.name, ObstacleLimit(max(patience, STATUS_LAG))

    async def reached() -> bool:
        for needed in filter(None, (earlier, edit)):
            await needed.require()
        members = await read_members(session, name)
        if not members.leader or await _is_in_recovery(session, members.leader.name, members.superuser) != in_recovery:
            limit.check(await find(session, name), time.monotonic(), _progress(members))
            return False
        output.say(f"{members.leader.name} {what}")
        return True

    with on_interrupt(f"the operator continues without this command, until {session.namespace}/{name} {what}"):
        await report_until(session, name, reached, patience=patience)


def _progress(members: Members) -> object:
    """Return a value that changes while a member copies data, or the standby leader catches up."""
    leader = members.leader
    catches_up = leader is not None and leader.data and not _keeps_up(members)
    return leader.position if leader and catches_up else None, [row.copying for row in members.rows]


async def _is_in_recovery(session: Session, pod: str, user: str) -> str:
    """Ask PostgreSQL itself, because Patroni reports a new role early. Empty if the server is unreachable.

    A new role replaces the pod. Meanwhile Kubernetes answers with 400, 404 or 500, so only a denied access is final.
    """
    try:
        (answer,) = await rows(session, pod, user, IN_RECOVERY)
    except KubernetesError as error:
        if error.code in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            raise
        return ""
    except PgherdError:
        return ""
    return answer
