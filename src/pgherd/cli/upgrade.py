"""``pgherd upgrade``: what would be in the way, the upgrade itself, and the way back.

The wish is the version in the manifest; the operator makes the operation for it. This program changes the one, follows
the other, and may be ended at any time.
"""

from __future__ import annotations

import asyncio
import json
from dataclasses import dataclass

from pgherd.cli import output
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.operations import WHO_WAITS, OperationRequest, ask, follow
from pgherd.cli.plan import PlanOptions, show_supposed
from pgherd.cli.psql import primary
from pgherd.client.operations import requests
from pgherd.client.queries import rows
from pgherd.client.session import Session
from pgherd.client.views.members import Members, look
from pgherd.client.views.overview import find
from pgherd.client.views.preview import Supposition
from pgherd.errors import PgherdError
from pgherd.facts.operations import PostgresOperation
from pgherd.facts.upgrades import PreviousData, read_previous_data
from pgherd.kube.reader import Selection
from pgherd.kube.resources import POSTGRESQLS

TAKEN_UP_WITHIN = 60.0
"""Seconds within which the operator makes an operation of a raised version, unless something holds it back."""
PAUSE = 0.5
DATABASES = "SELECT to_json(datname) FROM pg_database WHERE datallowconn AND datname <> 'template1' ORDER BY datname"
WRITTEN = """
SELECT current_database() || '.' || schemaname || '.' || relname || ': ' || n_tup_ins || ' rows inserted, '
       || n_tup_upd || ' updated, ' || n_tup_del || ' deleted'
FROM pg_stat_user_tables WHERE n_tup_ins + n_tup_upd + n_tup_del > 0 ORDER BY n_tup_ins + n_tup_upd + n_tup_del DESC
LIMIT 20
"""
"""Each server counts what it wrote itself, and begins anew after a crash."""
COUNTED_SINCE = "SELECT to_char(stats_reset AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS') FROM pg_stat_bgwriter"


@dataclass(frozen=True)
class Target:
    version: str
    only_check: bool = False
    yes: bool = False
    logical: bool = False

    def arguments(self, **others: str) -> dict[str, str]:
        """Of the operation."""
        return {"to": self.version, **({"strategy": "logical"} if self.logical else {}), **others}


async def upgrade(invocation: Invocation, name: str, target: Target) -> None:
    """One cluster, or with an empty name all of the namespace that run less, one after another.

    Raises PgherdError with each obstacle and its cure; the clusters after the first failure are left alone.
    """
    async with invocation.session() as session:
        names = [name] if name else await _below(session, target.version)
        if not names:
            output.say(f"no cluster in {session.namespace} asks for less than PostgreSQL {target.version}")
            return
        if not target.only_check:
            for each in names:
                await _foretell(session, each, target)
            question = f"Upgrade {', '.join(names)} on {session.server} to PostgreSQL {target.version}?"
            confirm(f"{question} Nothing stops before every check has passed. {WHO_WAITS}", yes=target.yes)
        for each in names:
            await find(session, each)
            if name == "":
                output.say(f"{each}:")
            check = requests.wish(session, each, "Upgrade", target.arguments(check="true"))
            checked = await follow(session, await requests.request(session, each, check))
            has_it_already = not checked.status.steps
            if not target.only_check and not has_it_already:
                await _upgrade(session, each, target)


async def _foretell(session: Session, name: str, target: Target) -> None:
    """Print the steps, and how long writes pause. An upgrade does not depend on it."""
    supposed = Supposition(
        patch={"spec": {"postgresql": {"version": target.version}}},
        operation=requests.as_operation(requests.wish(session, name, "Upgrade", target.arguments()))
        if target.logical
        else None,
    )
    try:
        await show_supposed(session, name, PlanOptions(), supposed)
    except PgherdError as error:
        output.note(f"the steps of {name} cannot be foretold: {error}", style="yellow")


async def _below(session: Session, version: str) -> list[str]:
    clusters = await session.kube.list(POSTGRESQLS, Selection(session.namespace))
    names = sorted(cluster.metadata.name for cluster in clusters)
    versions = {name: (await find(session, name))["spec"]["postgresql"]["version"] for name in names}
    return [name for name in names if int(versions[name]) < int(version)]


async def _upgrade(session: Session, name: str, target: Target) -> None:
    former = {operation.metadata.name for operation in await requests.of_cluster(session, name)}
    if target.logical:
        # It waits for the manifest, and then the operator makes none itself.
        await requests.request(session, name, requests.wish(session, name, "Upgrade", target.arguments()))
    patch = {"spec": {"postgresql": {"version": target.version}}}
    await session.kube.patch(POSTGRESQLS.at(session.namespace, name), patch)
    loop = asyncio.get_running_loop()
    deadline = loop.time() + TAKEN_UP_WITHIN
    while loop.time() < deadline:
        for operation in await requests.of_cluster(session, name):
            if operation.metadata.name not in former and _upgrades_to(operation, target.version):
                await follow(session, operation)
                return
        await asyncio.sleep(PAUSE)
    raise PgherdError(
        f"the operator has not taken the upgrade of {name} up; pgherd status {name} says what it waits for"
    )


def _upgrades_to(operation: PostgresOperation, version: str) -> bool:
    return operation.spec.action == "Upgrade" and operation.spec.arguments.get("to") == version


def _former_data(members: Members) -> PreviousData | None:
    """What the leader keeps of the former version; without a leader, what any member keeps."""
    leader = members.leader.name if members.leader else ""
    annotations = (pod.metadata.annotations for pod in members.pods if leader in ("", pod.metadata.name))
    return next(filter(None, map(read_previous_data, annotations)), None)


async def go_back(invocation: Invocation, name: str, *, yes: bool, dry_run: bool = False) -> None:
    """Say what would be lost, ask, and return to the former data."""
    request = OperationRequest("Revert", yes=yes, dry_run=dry_run)
    async with invocation.session() as session:
        members = await look(session, name)
        former = _former_data(members)
        if members.leader is None or not members.leader.healthy:
            _tell_unknown_loss(name, former)
        elif former is not None and former.follow and not dry_run:
            place = f"{session.namespace}/{name} on {session.server}"
            question = f"Return {place} to the former version? It has every row, and writes stop for some seconds."
            confirm(question, yes=yes)
            await follow(session, await requests.request(session, name, requests.wish(session, name, "Revert", {})))
            return
        elif former is None or not former.follow:
            await _tell_loss(session, await primary(session, name, members), members.superuser, former)
    await ask(invocation, name, request)


def _tell_unknown_loss(name: str, former: PreviousData | None) -> None:
    """No server runs that has counted what was written."""
    if former is not None and former.state and not former.follow:
        output.say(f"The former version has every row until this: {former.state}.")
    output.say(
        f"No primary of {name} runs, so it is not known what was written since. All of it is lost on the way back."
    )


async def _tell_loss(session: Session, leader: str, superuser: str, former: PreviousData | None) -> None:
    """What was written since, as far as the primary knows. What it cannot know is said, too."""
    written = []
    for database in await rows(session, leader, superuser, DATABASES):
        written += await rows(session, leader, superuser, WRITTEN, json.loads(database))
    (since,) = await rows(session, leader, superuser, COUNTED_SINCE)
    if former is not None and former.state:
        output.say(f"The former version has every row until this: {former.state}.")
    output.say(f"Written since then, and lost on the way back, as {leader} has counted:")
    for line in written or ["nothing in the tables of users"]:
        output.say(f"  {line}")
    output.say(f"It counts since {since} UTC. What was written before, or while another member led, is lost, too.")
