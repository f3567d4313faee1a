"""Checks before an upgrade. They run while the database is available and leave it unchanged."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent import futures
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from msgspec import structs
from patroni.dcs import Cluster

from pgherd_instance.config import machine
from pgherd_instance.config.access_rules import RuleSources
from pgherd_instance.config.environment import Environment, parse
from pgherd_instance.config.extension_images import declared
from pgherd_instance.dcs.client import Dcs, is_paused
from pgherd_instance.dcs.connect import in_background
from pgherd_instance.generations import timelines
from pgherd_instance.generations.journal import Journal, Kind
from pgherd_instance.jobs.bootstrap import own_extensions
from pgherd_instance.jobs.copy.new_cluster import create_cluster
from pgherd_instance.jobs.cutover import archive_trial
from pgherd_instance.jobs.cutover.schema_checks import SchemaChecks
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres import obstacles, older_target, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.obstacles import Obstacle
from pgherd_instance.postgres.pg_upgrade import pg_upgrade
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.upgrade_cost import EMPTY_CLUSTER, Counts
from pgherd_instance.system import disk_space, tablespaces
from pgherd_instance.system.errors import InstanceError
from pgjobs.access_rules import FIELD
from pgjobs.cutover import UpgradeArguments
from pgjobs.declared import NOTHING, Declared
from pgjobs.member_settings import SECTION
from pgjobs.trials import LIBRARIES, NotTried, Start, needs_trial, refused_parameters, refused_rules

MAX_LAG = 16 * 1024 * 1024
"""Bytes that a replica may be behind before the primary stops (spec lifecycle 6.4)."""
CATCH_UP = 30.0
"""Seconds that a replica gets to come within that limit. A mere switch of the WAL segment can exceed it briefly."""
CLEANS_UP_WITHIN = 2.0
"""Seconds. A store that does not answer must not delay a cancellation for minutes."""

FindObstacles = Callable[[str, Declared], Iterable[obstacles.Obstacle]]
"""Finds the obstacles that only one method of upgrading has. Its first argument is the primary's connection string."""

_PRELOADED = "shared_preload_libraries"


class Refused(InstanceError):
    """The upgrade cannot start. The message lists each obstacle with its fix."""


def check(job: Job, request: Journal, of_method: FindObstacles) -> SchemaChecks:
    """Create the new data directory and run all checks. Raises Refused.

    It drops the image's own extensions that the new version lacks. If the current server keeps running, the caller
    creates them again.
    """
    layout, store = job.layout, job.dcs
    if not layout.has(request.target):
        raise Refused(f"PostgreSQL {request.target} is not installed in this pod. To fix: use an image that has it")
    conninfo = sessions.local()
    require_cluster(store, request, conninfo)
    environment = parse(os.environ)
    for extension in declared(os.environ, environment.paths):
        if problem := extension.problem(request.target):
            raise Refused(f"{problem}. To fix: set an image with both versions in spec.extensions")
    share = run(layout, [layout.program(request.target, "pg_config"), "--sharedir"]).stdout.strip()
    if own_extensions.drop(conninfo, Path(share) / "extension"):
        (layout.directory / own_extensions.NOTE).touch()
    manifest = _declared(job)
    copies = request.kind is Kind.LOGICAL
    with _asking_archive(conninfo, request.target) as archive:
        problems = [*map(str, obstacles.find(conninfo, request.target, Path(share) / "extension", manifest))]
        problems += map(str, of_method(conninfo, manifest))
        problems += map(str, older_target.find(conninfo, layout.bin_dir(request.target), upgrades_copy=copies))
        problems += make_disk_space(layout, conninfo, copies=copies)
        # Continue despite problems, so that pg_upgrade's obstacles are reported together with ours.
        create_cluster(layout, request.target, conninfo, lambda _: archive.result().unused_timeline)
        problems += archive.result().problems
    if not copies:
        problems += map(str, obstacles.of_sort_order(conninfo, layout, request.target))
    config = store.read().config
    problems += map(str, _try_target(layout, environment, config.data if config else {}, request.target))
    of_schema = SchemaChecks.begin(layout, request, conninfo, only_checks=job.only_checks)
    if not of_schema.have_passed and (failure := pg_upgrade(layout, request.source, request.target, check=True)):
        problems.append(failure)
    if problems:
        raise Refused("; ".join(dict.fromkeys(problems)))
    return of_schema


class _NewArchive(NamedTuple):
    problems: list[str]
    unused_timeline: int


@contextlib.contextmanager
def _asking_archive(conninfo: str, target: str) -> Iterator[futures.Future[_NewArchive]]:
    """Wait for the store in a thread. After an error or a cancellation, it gets a moment to remove its test object."""
    answer = in_background(lambda: _NewArchive(archive_trial.find(conninfo, target), timelines.unused(target)))
    try:
        yield answer
    finally:
        futures.wait([answer], CLEANS_UP_WITHIN)


def _declared(job: Job) -> Declared:
    """Return what the request names, and Patroni's other slots."""
    named = job.request.arguments_as(UpgradeArguments).declared or NOTHING
    others = {name: f"remove {name} from spec.patroni.slots" for name in job.dcs.permanent_slots()}
    return structs.replace(named, slots=others | named.slots)


def require_leader(store: Dcs) -> Cluster:
    cluster = store.read()
    leader = cluster.leader.name if cluster.leader else "none"
    if leader != store.name:
        raise Refused(f"{store.name} is not the leader (current leader: {leader})")
    if is_paused(cluster):
        raise Refused("Patroni is paused. To fix: pgherd resume")
    return cluster


def require_cluster(store: Dcs, request: Journal, conninfo: str) -> None:
    """Raise Refused unless this member leads, and all others catch up soon."""
    cluster = require_leader(store)
    if len(cluster.members) != request.members:
        raise Refused(f"expected {request.members} members, found {len(cluster.members)}")
    await_replicas(conninfo, [str(member.name) for member in cluster.members if member.name != store.name])
    require_leader(store)  # again, because of the wait


def await_replicas(conninfo: str, names: Sequence[str], patience: float = CATCH_UP) -> None:
    """Wait until these replicas stream within :data:`MAX_LAG`. Raises Refused after ``patience`` seconds."""
    deadline = time.monotonic() + patience
    while problems := _replica_problems(conninfo, names):
        if time.monotonic() >= deadline:
            fix = "try again when pgherd status shows that all replicas stream without lag"
            raise Refused(f"after {patience:.0f} s, {' and '.join(problems)}. To fix: {fix}")
        time.sleep(0.5)


def _replica_problems(conninfo: str, names: Sequence[str]) -> list[str]:
    with sessions.connect(conninfo) as server:
        lags = server.execute(
            "SELECT application_name, pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_lsn(), replay_lsn)"
            " FROM pg_catalog.pg_stat_replication WHERE state = 'streaming'"
        ).fetchall()
    behind = {name: int(lag) for name, lag in lags if lag is not None}
    problems = []
    for name in names:
        if name not in behind:
            problems.append(f"{name} is not streaming")
        elif behind[name] > MAX_LAG:
            problems.append(f"{name} is {behind[name] / 2**20:.1f} MiB behind (the limit is {MAX_LAG >> 20} MiB)")
    return problems


def keeper(layout: InstanceLayout, store: Dcs) -> tuple[str, str]:
    """Choose the replica that keeps the old data next to a full new copy. Return (name, '') or ('', reason).

    All volumes of a cluster have the same size, so the local free space stands for the replica's.
    """
    replicas = [str(member.name) for member in store.read().members if member.name != store.name]
    with sessions.connect(sessions.local()) as server:
        needed = sessions.value(server, sessions.TOTAL_SIZE) + EMPTY_CLUSTER
    if not replicas:
        return "", "there is no replica"
    if tablespaces.exist(layout.data):
        return "", "a second copy would need the same tablespace directories"
    if not disk_space.measure(layout.root).has_space_for(needed):
        return "", "the volumes have no space for a second copy"
    return max(replicas, key=lambda name: (len(name), name)), ""


def make_disk_space(layout: InstanceLayout, conninfo: str, *, copies: bool) -> list[str]:
    """Delete an interrupted restore, and return a message if the volume is still too small.

    With ``copies``, a full second copy of the data must fit.
    """
    if layout.has_unfinished_restore():
        delete_scratch(layout.new)
    with sessions.connect(conninfo) as server:
        size = sessions.value(server, sessions.TOTAL_SIZE) if copies else 0
    volume = disk_space.measure(layout.root)
    needed = Counts.of(layout.data).space
    if size:
        needed += size + int(2 * volume.reserve)
    if volume.free >= needed:
        return []
    free = f"{volume.free >> 20} MiB are free on the volume"
    return [f"{free}, but {needed >> 20} are needed. To fix: increase spec.volume.size"]


def _try_target(
    layout: InstanceLayout, environment: Environment, dynamic: Mapping[str, Any], target: str
) -> Iterator[Obstacle]:
    """Yield what the new server would not start with. ``layout.new`` must exist.

    The values come from Patroni's ``dynamic`` configuration, because the server may not have loaded a correction yet.

    It tries the cluster's access rules and parameters with the version that the upgrade will start.
    """
    installation = machine.installations(environment.paths)[target]
    shared = dynamic.get("postgresql") or {}
    rules = RuleSources.of(environment, pam=installation.pam).written(shared.get(SECTION) or {})
    parameters = _parameters(environment, shared.get("parameters") or {}) | _altered_libraries()
    start = partial(_start, layout, target)
    try:
        lines = asyncio.run(refused_rules(start, rules)) if rules else {}
        values = asyncio.run(refused_parameters(start, {}, parameters))
    except NotTried as error:
        yield Obstacle(f"PostgreSQL {target} does not start in a trial: {error}", "use an image in which it starts")
        return
    for position, reason in lines.items():
        problem = f"PostgreSQL {target} cannot load {FIELD}[{position}]: {reason}"
        yield Obstacle(problem, "write the line so that both versions accept it")
    for name, reason in values.items():
        if _is_dropped(name, parameters[name], target):
            continue
        problem = f"PostgreSQL {target} does not start with the parameter {name}: {reason}"
        yield Obstacle(problem, f"change spec.postgresql.parameters.{name}, or ALTER SYSTEM if that has set it")


def _parameters(environment: Environment, shared: Mapping[str, Any]) -> dict[str, str]:
    """Return the user's parameters that need a trial."""
    local = (environment.user.get("postgresql") or {}).get("parameters") or {}
    asked = {**shared, _PRELOADED: "", **local}  # the pod overrides that one, with libraries that each version has
    asked.pop("huge_pages", None)  # the running server may hold them all
    return {name: str(value) for name, value in asked.items() if needs_trial(name) and value is not None}


def _is_dropped(name: str, value: str, target: str) -> bool:
    """True if Patroni would not give the value to that version."""
    # Imported on demand: it reads the definitions of all parameters.
    from patroni.collections import CaseInsensitiveSet
    from patroni.postgresql.validator import transform_postgresql_parameter_value

    return transform_postgresql_parameter_value(int(target) * 10000, name, value, CaseInsensitiveSet([name])) is None


def _altered_libraries() -> dict[str, str]:
    """Return the libraries that ``ALTER SYSTEM`` loads. The upgrade drops its other values if they are invalid."""
    query = "SELECT name, setting FROM pg_catalog.pg_file_settings WHERE sourcefile ~ 'auto.conf$' AND name = ANY (%s)"
    with sessions.connect(sessions.local()) as server:
        return dict(server.execute(query, (list(LIBRARIES),)).fetchall())


async def _start(layout: InstanceLayout, target: str, start: Start) -> str:
    command = start.command(str(layout.new), layout.program(target, "postgres"))
    return run(layout, command, stdin=start.stdin.decode()).stderr
