"""The check and the comparison, which run in the primary's pod."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from pgherd.act.jobs import submit
from pgherd.act.transfers import arguments_of
from pgherd.cli import output
from pgherd.cli.psql import primary
from pgherd.cli.transfer import differences, stored_url
from pgherd.cli.transfer.options import TransferOptions, require_no_obstacles
from pgherd.client.session import Session
from pgherd.client.transfers import applications
from pgherd.client.transfers.section import Section
from pgherd.client.transfers.state import State
from pgherd.client.transfers.validation import request_for
from pgherd.client.views.members import read_members
from pgherd.desired import redirect
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.secret import Secret
from pgherd.kube.resources import PODS
from pgjobs import CHECK_TRANSFER, COMPARE_TRANSFER
from pgjobs.transfer import CheckResult, ComparedTable, CompareResult, Stage, TransferRequest

CHECKED_WITHIN = 600.0
"""Seconds. It is fixed, because the check grows with the schema and not with the rows."""
COMPARED_WITHIN = 86400.0
"""Seconds. It is fixed, because the pod answers only once. It only ends a command that the user has left behind."""
NOT_COMPARED = "the image of this cluster compares only rows, and names no other difference between source and target"


@dataclass(frozen=True)
class Checked:
    """The results of a check that the start needs.

    ``hidden`` are the roles without a password, with their flags. ``secrets`` are the applications'.
    """

    hidden: Mapping[str, list[str]]
    secrets: Sequence[SecretObject]


async def check(
    session: Session, state: State, section: Section, url: Secret, options: TransferOptions, said: Collection[str]
) -> Checked:
    """Print the obstacles and notes, except those that were ``said``. Raises PgherdError if there are obstacles."""
    apps = await applications.secrets_of(session, state.name, options.app_secrets)
    apps = [one for one in apps if one.metadata.name not in options.released_secrets]
    request = request_for(state.direction, state.request.id, section)
    request = msgspec.structs.replace(request, stage=Stage.FOLLOW)
    arguments = arguments_of(request, session.namespace, state.name, url, apps)
    result = msgspec.convert(await _submit(session, state, CHECK_TRANSFER, arguments, CHECKED_WITHIN), CheckResult)
    route = redirect.Route.of(state.direction, session.namespace, state.name, url, result.databases)
    found = applications.review(apps if route.databases else (), route, state.name, result.staying)
    notes = [*result.notes, *found.notes, *([NOT_COMPARED] if result.differences is None else [])]
    obstacles = [*result.obstacles, *found.obstacles]
    require_no_obstacles(state.name, options, obstacles, [note for note in notes if note not in said])
    if options.mode == "check":
        differences.print_all(result.differences or (), request.accepted, "add {} to the command")
    return Checked(dict(result.logins), found.secrets)


async def has_unknown_database(session: Session, state: State) -> bool:
    """True if the operator would refuse the switch, because a labelled Secret does not name its database."""
    try:
        if apps := await applications.secrets_of(session, state.name):
            url = await stored_url.read(session, state)
            request = msgspec.structs.replace(state.request, stage=Stage.SWITCH)
            return bool(arguments_of(request, session.namespace, state.name, url, apps).refusal)
    except Forbidden as refusal:
        session.unread.add("whether the applications' Secrets name their databases", refusal)
    return False


async def compare(session: Session, state: State) -> list[ComparedTable]:
    """Print and return the result for each table."""
    arguments = arguments_of(state.request, session.namespace, state.name, await stored_url.read(session, state), ())
    answer = await _submit(session, state, COMPARE_TRANSFER, arguments, COMPARED_WITHIN)
    found = msgspec.convert(answer, CompareResult).tables
    results = [one.difference or ("too busy to compare" if one.rows is None else "equal") for one in found]
    rows = [(one.database, one.table, one.rows, said) for one, said in zip(found, results, strict=True)]
    output.table(("DATABASE", "TABLE", "ROWS", "RESULT"), rows)
    return found


def require_equal(found: Sequence[ComparedTable]) -> None:
    if differing := sum(bool(one.difference) for one in found):
        raise PgherdError(f"tables that differ: {differing}. Before the switch, they are copied again")


async def _submit(session: Session, state: State, kind: str, arguments: TransferRequest, seconds: float) -> Any:
    leader = await primary(session, state.name, await read_members(session, state.name))
    return await submit(session.kube, PODS.at(session.namespace, leader), arguments.as_job(kind), seconds)
