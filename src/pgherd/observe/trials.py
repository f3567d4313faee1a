"""Tries changed parameters and access rules in the pod of a healthy member, before any server gets them.

:mod:`pgjobs.trials` starts a server with them, and :mod:`pgjobs.client_trials` a client. Results are cached, so each
change is tried once. An error is no result: it becomes an obstacle, and the trial is repeated.
:mod:`pgherd.plan.effective.policy` decides what applies meanwhile.

Slots and prepared transactions come and go, so they are read in each pass that would lower their parameters.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from http import HTTPStatus

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.desired.context import Context
from pgherd.desired.declared import declared_objects
from pgherd.desired.patroni.current_parameters import current_parameters
from pgherd.desired.patroni.current_rules import current_rules
from pgherd.desired.patroni.dynamic_configuration import same_value
from pgherd.desired.patroni.needed_parameters import WAL_LEVEL, InUse, lowered, still_needed
from pgherd.desired.patroni.server_parameters import CHOICES, parameter_fault
from pgherd.desired.patroni.tuned_parameters import tuned_for_trial
from pgherd.desired.patroni.unusable_parameters import PARAMETERS
from pgherd.desired.poolers.settings import pooler_user
from pgherd.desired.replicas import replica_count
from pgherd.errors import DatabaseError, Forbidden, NotLeading, PgherdError, Unreachable
from pgherd.facts.instances import Instance
from pgherd.facts.key import Key
from pgherd.facts.members import DOWN_STATES, MemberRole
from pgherd.facts.no_data import never_started
from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import lacks_pam
from pgherd.facts.trials import NO_RESULTS, Obstacle, ObstacleKind, TrialResults
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, Executed, execute
from pgherd.kube.resources import PODS
from pgherd.postgres.connection import Address, connect, fetch
from pgjobs.access_rules import FIELD, without_pam
from pgjobs.client_trials import Session, TrialResult, judge_values, read_definitions, session_defaults, try_sessions
from pgjobs.trials import NotTried, Parameters, Start, needs_trial, refused_parameters, refused_rules

logger = logging.getLogger(__name__)

TIMEOUT = 30.0
FIRST_RETRY, LONGEST_RETRY = 5, 300
"""Seconds. The pause doubles, because each trial that hangs delays the cluster's pass."""
INSUFFICIENT_PRIVILEGE = "42501"
_CLIENTS = """
SELECT usename::text, array_agg(DISTINCT host(client_addr)) FROM pg_stat_activity
 WHERE client_addr IS NOT NULL
   AND (backend_type = 'walsender' AND application_name = ANY (%s) OR usename = %s OR %s AND pid = pg_backend_pid())
 GROUP BY usename
"""
_IN_USE = """
SELECT ARRAY(SELECT slot_name::text FROM pg_replication_slots WHERE NOT temporary ORDER BY 1),
       ARRAY(SELECT slot_name::text FROM pg_replication_slots WHERE NOT temporary AND slot_type = 'logical' ORDER BY 1),
       (SELECT count(*) FROM pg_prepared_xacts)
"""


@dataclass(frozen=True)
class Change:
    """The new values of the parameters that need a trial, and the rules if they are new."""

    parameters: Parameters = field(repr=False)
    rules: Sequence[str] = field(repr=False)
    has_replicas: bool = False

    @staticmethod
    def of(observed: Observed, ctx: Context) -> Change:
        written = ctx.postgresql.spec.postgresql.parameters or {}
        present, desired = _present(observed), tuned_for_trial(observed, ctx) | written
        parameters = {
            name: value
            for name, value in desired.items()
            if not (name in present and same_value(present[name], value)) and _reaches_server(name, value)
        }
        is_new = bool(ctx.access_rules) and ctx.access_rules != current_rules(observed)
        return Change(parameters, ctx.access_rules if is_new else (), replica_count(ctx) > 1)

    @property
    def fields(self) -> list[str]:
        return [*_paths(self.parameters), *([FIELD] if self.rules else [])]


@dataclass(frozen=True)
class Answer:
    """``pod`` is the uid of the pod that was asked. An upgrade or a rollback changes only its ``version``."""

    pod: str
    version: str
    change: Change
    results: TrialResults
    asked_at: int = 0
    pause: int = FIRST_RETRY

    def is_due(self, now: int) -> bool:
        """True if a trial that met an error is to be repeated."""
        has_failed = any(one.kind is not ObstacleKind.NOT_ASKED for one in self.results.untried.values())
        return has_failed and now >= self.asked_at + self.pause

    def holds_for(self, member: Instance, change: Change) -> bool:
        return (self.pod, self.change) == (member.uid, change) and member.server_version in ("", self.version)


@dataclass
class Trials:
    """The last answer for each cluster. Only if ``is_operator``, this process connects from the operator's address."""

    is_operator: bool = True
    _answers: dict[Key, Answer] = field(default_factory=dict)

    async def results(
        self, kube: Kube, now: datetime, observed: Observed, ctx: Context, superuser: Address | None
    ) -> TrialResults:
        """Try what the manifest changes. ``ctx`` has the manifest as it is written."""
        time = int(now.timestamp())
        results = await self._answer(_Attempt(kube, observed, ctx, superuser, self.is_operator), time)
        if results.untried:
            untried = {path: replace(obstacle, seen_at=time) for path, obstacle in results.untried.items()}
            results = replace(results, untried=untried)
        if not (values := _lowered(observed, ctx)):
            return results
        used = await _in_use(superuser)
        if used is None and not self.is_operator:
            reason = "whether slots or prepared transactions need the current value, which the operator checks itself"
            untried = dict.fromkeys(_paths(values), Obstacle(ObstacleKind.NOT_ASKED, reason))
            return replace(results, untried={**results.untried, **untried})
        return replace(results, needed=dict(still_needed(values, used, declared_objects(ctx, observed.resource))))

    async def _answer(self, attempt: _Attempt, now: int) -> TrialResults:
        observed = attempt.observed
        change, member = Change.of(observed, attempt.ctx), _member(observed)
        if not change.fields:
            self.evict(observed.key)
            return NO_RESULTS
        if member is None:
            awaited = _awaiting_member(observed, change) if self.is_operator else ()
            kinds = dict.fromkeys(change.fields, ObstacleKind.NOT_ASKED) | dict.fromkeys(
                awaited, ObstacleKind.TRANSIENT
            )
            reason = "no running server can be asked"
            return TrialResults(untried={path: Obstacle(kind, reason) for path, kind in kinds.items()})
        answer, pause = self._answers.get(observed.key), FIRST_RETRY
        if answer is not None and answer.holds_for(member, change):
            if not answer.is_due(now):
                return answer.results
            pause = min(2 * answer.pause, LONGEST_RETRY)
        results = await attempt.run(member, change)
        self._answers[observed.key] = Answer(member.uid, member.server_version, change, results, now, pause)
        return results

    def evict(self, key: Key) -> None:
        """The cluster is gone, or nothing is to be tried."""
        self._answers.pop(key, None)


class _ReplicasDown(NotTried):
    """The trial needs a replica, and all are known to be down."""


@dataclass
class _Attempt:
    """One run of all trials of a change. An error leaves only the fields of its own trial untried."""

    kube: Kube
    observed: Observed
    ctx: Context
    superuser: Address | None
    is_operator: bool
    results: TrialResults = NO_RESULTS

    async def run(self, member: Instance, change: Change) -> TrialResults:
        if change.rules:
            with self._trying([FIELD]):
                await self._load_rules(member, change.rules)
                await self._find_clients()
        if of_starts := _of_starts(change.parameters):
            with self._trying(_paths(of_starts)):
                await self._start_server(member, of_starts)
        if others := {name: value for name, value in change.parameters.items() if name not in self.results.parameters}:
            with self._trying(_paths(others)):
                await self._run_clients(member, others)
        return self.results

    async def _load_rules(self, member: Instance, rules: Sequence[str]) -> None:
        loaded = [without_pam(line) for line in rules] if lacks_pam(member) else rules
        refused = await refused_rules(partial(self._start, member), loaded)
        self.results = replace(self.results, rules={rules[position]: why for position, why in refused.items()})

    async def _find_clients(self) -> None:
        """Ask the server, because a service mesh or NAT hides the addresses of pods."""
        if self.superuser is not None:
            members = [one.name for one in self.observed.instances]
            async with connect(self.superuser) as connection:
                rows = await fetch(connection, _CLIENTS, members, pooler_user(self.ctx), self.is_operator)
            self.results = replace(self.results, clients=dict(rows))
        elif self.observed.leader is None:
            raise NotTried("no leader can be asked for the addresses of its clients")

    async def _start_server(self, member: Instance, parameters: Parameters) -> None:
        refused = await refused_parameters(
            partial(self._start, member), _of_starts(_present(self.observed)), parameters
        )
        self.results = replace(self.results, parameters=refused)

    async def _run_clients(self, member: Instance, parameters: Parameters) -> None:
        definitions = await read_definitions(partial(self._log_in, member))
        self._note(judge_values(definitions, parameters))
        if defaults := session_defaults(definitions, parameters):
            with self._trying(_paths(defaults)):
                await self._try_defaults(member, defaults)

    async def _try_defaults(self, member: Instance, defaults: Parameters) -> None:
        is_primary = (
            member.is_leader and member.member is not None and member.member.role is not MemberRole.STANDBY_LEADER
        )
        self._note(await try_sessions(partial(self._log_in, member), defaults, on_primary=is_primary))
        if is_primary and replica_count(self.ctx) > 1:
            replicas = [one for one in self.observed.instances if not one.is_leader]
            replica = next((one for one in replicas if one.is_healthy), None)
            if replica is None:
                raise (_ReplicasDown if all(map(_is_known_down, replicas)) else NotTried)("no replica is healthy")
            self._note(await try_sessions(partial(self._log_in, replica), defaults, on_primary=False))

    def _note(self, found: TrialResult) -> None:
        """Keep the first result for each parameter."""
        sessions, warnings = {**found.refused, **self.results.sessions}, {**found.warnings, **self.results.warnings}
        self.results = replace(self.results, sessions=sessions, warnings=warnings)

    async def _log_in(self, member: Instance, session: Session) -> tuple[int, str, str]:
        done = await self._execute(member, session.command(self.ctx.config.users.super_username))
        return done.exit_code, done.stdout.decode("utf-8", "replace"), done.stderr.decode("utf-8", "replace")

    async def _start(self, member: Instance, start: Start) -> str:
        done = await self._execute(member, start.command(), start.stdin)
        return done.stderr.decode("utf-8", "replace")

    async def _execute(self, member: Instance, argv: Sequence[str], stdin: bytes | None = None) -> Executed:
        command = Command(argv, DATABASE_CONTAINER, stdin, TIMEOUT, reads=True, keeps_input=True)
        return await execute(self.kube, PODS.at(self.observed.key.namespace, member.name), command)

    @contextmanager
    def _trying(self, paths: Sequence[str]) -> Iterator[None]:
        """Turn an error of the block into the obstacle of these fields."""
        try:
            yield
        except NotLeading:
            raise
        except (PgherdError, NotTried) as error:
            logger.info("%s: cannot try %s: %s", self.observed.key, ", ".join(paths), error)
            obstacle = Obstacle(kind_of_error(error) if self.is_operator else ObstacleKind.NOT_ASKED, str(error))
            self.results = replace(self.results, untried={**dict.fromkeys(paths, obstacle), **self.results.untried})


def kind_of_error(error: Exception) -> ObstacleKind:
    """Classify an error of a trial. It is transient unless it is known to last."""
    is_forbidden = isinstance(error, Forbidden) and error.code != HTTPStatus.UNAUTHORIZED
    lacks_privilege = isinstance(error, DatabaseError) and error.sqlstate == INSUFFICIENT_PRIVILEGE
    is_lasting = is_forbidden or lacks_privilege or isinstance(error, _ReplicasDown)
    return ObstacleKind.LASTING if is_lasting else ObstacleKind.TRANSIENT


def _awaiting_member(observed: Observed, change: Change) -> list[str]:
    """Return the fields that wait until a member can be asked. None waits if it may be the repair of all members."""
    present = current_parameters(observed)
    if present is None or never_started(observed) or all(map(_is_known_down, observed.instances)):
        return []
    known = {name: value for name, value in change.parameters.items() if present.is_known(name)}
    return replace(change, parameters=known).fields


def _is_known_down(member: Instance) -> bool:
    """True if Kubernetes or Patroni reports that the server cannot serve. A member that does not answer may be up."""
    is_stopped = any(one is not None and one.state in DOWN_STATES for one in (member.member, member.status))
    has_no_container = not member.running and not member.lost
    return has_no_container or is_stopped or bool(member.start_failure) or member.refuses_writes


def _paths(parameters: Iterable[str]) -> list[str]:
    return [f"{PARAMETERS}.{name}" for name in parameters]


def _lowered(observed: Observed, ctx: Context) -> Parameters:
    """Select the lowered values to check. If no server starts, a lower limit may be the repair."""
    present, spec, members = current_parameters(observed), ctx.postgresql.spec, observed.instances
    if present is None or not present.is_whole:
        return {}
    values = lowered(present.values, spec.postgresql.parameters or {})
    if spec.streams:
        values.pop(WAL_LEVEL, None)  # it stays logical anyway
    is_broken = any(one.start_failure for one in members) and not any(one.is_healthy for one in members)
    return {name: value for name, value in values.items() if not is_broken or name.lower() == WAL_LEVEL}


async def _in_use(superuser: Address | None) -> InUse | None:
    if superuser is not None:
        with suppress(DatabaseError, Unreachable):
            async with connect(superuser) as connection:
                (row,) = await fetch(connection, _IN_USE)
                return InUse(*row)
    return None


def _member(observed: Observed) -> Instance | None:
    """Choose the member to ask, preferably the leader. None if it is unknown what has changed."""
    present = current_parameters(observed)
    if present is None or not present.is_whole:
        return None
    return next((one for one in (observed.leader, *observed.instances) if one is not None and one.is_healthy), None)


def _present(observed: Observed) -> Parameters:
    present = current_parameters(observed)
    return present.values if present is not None else {}


def _reaches_server(name: str, value: str) -> bool:
    """False if Patroni drops the value, or if Kubernetes or the operator may put another in its place."""
    return "$(" not in value and name.lower() != WAL_LEVEL and parameter_fault("", name, value) is None


def _of_starts(parameters: Parameters) -> Parameters:
    """Select the parameters to start a server with. Patroni would drop a wrong word, which resets the parameter."""
    return {
        name: value
        for name, value in parameters.items()
        if (needs_trial(name) or name.lower() in CHOICES) and "$(" not in value
    }
