"""Implements the ``kubectl pg`` verbs as special cases of pgherd's commands (spec deployment 3)."""

from __future__ import annotations

import getpass
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pgherd.api.quantity import parse
from pgherd.cli import output
from pgherd.cli.changes.apply import ApplyOptions, apply_file
from pgherd.cli.changes.set_fields import ChangeOptions, change_one
from pgherd.cli.delete import DeletionOptions
from pgherd.cli.delete import delete as delete_cluster
from pgherd.cli.invocation import Invocation
from pgherd.cli.psql import A_DAY, primary
from pgherd.client.manifests.files import postgresqls
from pgherd.client.objects import controller_id
from pgherd.client.operator_start import start_of_operator
from pgherd.client.session import Session
from pgherd.client.settings import of_cluster, readable
from pgherd.client.views.members import CONTAINER, read_members
from pgherd.client.views.overview import find
from pgherd.errors import Forbidden, PgherdError
from pgherd.kube.client import LogOptions
from pgherd.kube.execute import Command, attended, execute
from pgherd.kube.optional import is_served
from pgherd.kube.resources import PODS, POSTGRESQLS

DEFINITION = "postgresqls.acid.zalan.do"
FLAGS = ("SUPERUSER", "REPLICATION", "INHERIT", "LOGIN", "NOLOGIN", "CREATEROLE", "CREATEDB", "BYPASSRLS")
RESERVED = ("postgres", "template0", "template1")
SHELL = ("sh", "-c", 'if [ "$(id -u)" = 0 ]; then exec su - postgres; fi; exec "$(command -v bash || echo sh)"')


@dataclass(frozen=True)
class Place:
    """Selects a member: the primary, a replica by number, or the first replica."""

    cluster: str
    primary: bool = False
    replica: str = ""


async def check(invocation: Invocation) -> None:
    """Raise PgherdError if the CRD is missing."""
    async with invocation.session() as session:
        if not await is_served(session.kube, POSTGRESQLS):
            fix = "pgherd crd | kubectl apply --server-side -f -"
            raise PgherdError(f"{DEFINITION} is not installed. To fix: {fix}")
        output.say(f"{DEFINITION} is installed")


async def send(invocation: Invocation, file: str, *, exists: bool, yes: bool = False) -> None:
    """Create or update the clusters in a file. Raises PgherdError if their existence does not match ``exists``."""
    async with invocation.session() as session:
        for manifest in postgresqls([file]):
            name = manifest.content["metadata"]["name"]
            ref = POSTGRESQLS.at(invocation.namespace_of(manifest.content, session.namespace), name)
            if (await session.kube.find(ref) is not None) is not exists:
                fix = "create it" if exists else "change it with update"
                raise PgherdError(f"{ref} {'does not exist' if exists else 'exists'}. To fix: {fix}")
        await apply_file(session, file, ApplyOptions(yes=yes), invocation)


async def delete(invocation: Invocation, name: str, file: str, *, yes: bool) -> None:
    """Delete the cluster that is named, or those of a file. Scripts use this verb, so it spares the last copy."""
    options = DeletionOptions(yes, destroys_data=False)
    if name:
        await delete_cluster(invocation, name, options)
        return
    for manifest in postgresqls([file]):
        namespace = invocation.namespace_of(manifest.content) or None
        place = Invocation(invocation.kubeconfig, invocation.context, namespace)
        await delete_cluster(place, manifest.content["metadata"]["name"], options)


async def scale(invocation: Invocation, cluster: str, members: int, *, yes: bool) -> None:
    """Scale the cluster. Raises PgherdError for a number outside the operator's limits."""
    async with invocation.session() as session:
        config = await readable(session, controller_id(await find(session, cluster)), cluster)
        least, most = config.min_instances, config.max_instances
        if (least >= 0 and members < least) or (0 <= most < members):
            raise PgherdError(
                f"{members} is not between min_instances ({least}) and max_instances ({most}); -1 means no limit"
            )
        await change_one(session, cluster, {"spec": {"numberOfInstances": members}}, ChangeOptions(yes))


async def add_user(invocation: Invocation, cluster: str, name: str, privileges: str) -> None:
    """Add a role or flags, keeping existing flags. Raises PgherdError for an unknown flag."""
    desired = [flag.strip().upper() for flag in privileges.split(",") if flag.strip()]
    if unknown := [flag for flag in desired if flag not in FLAGS]:
        raise PgherdError(f"{', '.join(unknown)}: no such privilege. To fix: choose from {', '.join(FLAGS)}")
    async with invocation.session() as session:
        present = (await _spec(session, cluster)).get("users") or {}
        known = {str(flag).upper(): flag for flag in present.get(name) or ()}
        flags = [*known.values(), *(flag.lower() for flag in desired if flag not in known)]
        await change_one(session, cluster, {"spec": {"users": {name: flags}}}, ChangeOptions())


async def add_database(invocation: Invocation, cluster: str, name: str, owner: str) -> None:
    """Add a database. Raises PgherdError for a reserved name or an owner that is not in the manifest."""
    if name in RESERVED:
        raise PgherdError(f"{name} is reserved by PostgreSQL. To fix: choose another name")
    async with invocation.session() as session:
        users = (await _spec(session, cluster)).get("users") or {}
        if owner not in users:
            there = f"there are {', '.join(sorted(users))}" if users else "there is none"
            raise PgherdError(
                f"{owner} is not a user of {cluster}; {there}. To fix: kubectl pg add-user {owner} -c {cluster}"
            )
        await change_one(session, cluster, {"spec": {"databases": {name: owner}}}, ChangeOptions())


async def enlarge(invocation: Invocation, cluster: str, size: str) -> None:
    """Grow the volumes. Raises PgherdError if the size is smaller or has no unit."""
    if size.isdigit():
        raise PgherdError(f"{size} has no unit. To fix: write {size}Gi")
    async with invocation.session() as session:
        present = str((await _spec(session, cluster))["volume"]["size"])
        if parse(size) == parse(present):
            output.say(f"the volumes of {cluster} are already {present}")
            return
        if parse(size) < parse(present):
            fix = f"pgherd set {cluster} volume.size={size} lowers a request that the volumes have not grown to"
            raise PgherdError(f"{size} is less than the current {present}, and no volume can shrink. To fix: {fix}")
        await change_one(session, cluster, {"spec": {"volume": {"size": size}}}, ChangeOptions())


async def enter(invocation: Invocation, place: Place, argv: Sequence[str]) -> int:
    """Run a command in the member's pod, attached to the terminal if there is one. Returns its exit code."""
    async with invocation.session() as session:
        pod = PODS.at(session.namespace, await _member(session, place))
        if sys.stdin.isatty() and sys.stdout.isatty():
            from pgherd.cli.terminal import attach

            return await attach(session.kube, pod, CONTAINER, argv)
        command = Command(argv, CONTAINER, sys.stdin.buffer.read(), timeout=A_DAY)
        done = await execute(session.kube, pod, attended(command))
    sys.stdout.buffer.write(done.stdout)
    sys.stderr.buffer.write(done.stderr)
    return done.exit_code


def psql(user: str, database: str) -> tuple[str, ...]:
    """The psql command line. The role defaults to the user's name, and the database to the role's name."""
    role = user or getpass.getuser()
    return ("psql", "-U", role, "-d", database or role)


async def follow(invocation: Invocation, place: Place | None) -> None:
    """Stream a member's log, or the operator's if ``place`` is None."""
    async with invocation.session() as session:
        if place is not None:
            ref, container = PODS.at(session.namespace, await _member(session, place)), CONTAINER
        else:
            namespace = (await of_cluster(session)).namespace or session.namespace
            start = await start_of_operator(session, namespace, "")
            if start.refusal:
                raise Forbidden(start.refusal, code=403)
            if not (name := start.pod):
                raise PgherdError(f"no leading operator pod found in namespace {namespace}. To fix: pgherd doctor")
            ref, container = PODS.at(namespace, name), ""
        async for line in session.kube.logs(ref, LogOptions(container=container, follow=True)):
            sys.stdout.write(line + "\n")
            sys.stdout.flush()


async def _member(session: Session, place: Place) -> str:
    members = await read_members(session, place.cluster)
    if place.replica:
        return members.find(place.replica).name
    replica = next((row.name for row in members.rows if not row.leads), "")
    return replica if replica and not place.primary else await primary(session, place.cluster, members)


async def _spec(session: Session, cluster: str) -> Mapping[str, Any]:
    spec: Mapping[str, Any] = (await find(session, cluster))["spec"]
    return spec
