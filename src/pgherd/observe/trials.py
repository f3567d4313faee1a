"""Tries changed parameters and access rules in the pod of a healthy member, before any server gets them.

:mod:`pgjobs.trials` describes a trial. Results are cached, so each change is tried once. A change that cannot be tried
goes ahead with a warning: it may be the repair, and the operator may lack the right to run commands in pods.
Slots and prepared transactions come and go, so they are read in each pass that would lower their parameters.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.desired.context import Context
from pgherd.desired.patroni.current_parameters import current_parameters
from pgherd.desired.patroni.current_rules import current_rules
from pgherd.desired.patroni.needed_parameters import WAL_LEVEL, InUse, lowered, still_needed
from pgherd.desired.patroni.server_parameters import CHOICES
from pgherd.desired.patroni.tuned_parameters import tuned_for_trial
from pgherd.desired.patroni.unusable_parameters import PARAMETERS
from pgherd.desired.poolers.settings import pooler_user
from pgherd.errors import DatabaseError, Fenced, PgherdError, Unreachable
from pgherd.facts.instances import Instance
from pgherd.facts.key import Key
from pgherd.facts.member_settings import lacks_pam
from pgherd.facts.observed import Observed
from pgherd.facts.trials import NO_RESULTS, TrialResults
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import PODS
from pgherd.postgres.connection import Address, connect, fetch
from pgjobs.access_rules import FIELD, without_pam
from pgjobs.trials import NotTried, Parameters, Run, Start, is_tried, refused_parameters, refused_rules

logger = logging.getLogger(__name__)

TIMEOUT = 30.0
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

    @staticmethod
    def of(observed: Observed, ctx: Context) -> Change:
        written = ctx.postgresql.spec.postgresql.parameters or {}
        present, desired = _present(observed), _tried(tuned_for_trial(observed, ctx) | written)
        parameters = {name: value for name, value in desired.items() if present.get(name) != value}
        is_new = bool(ctx.access_rules) and ctx.access_rules != current_rules(observed)
        return Change(parameters, ctx.access_rules if is_new else ())

    @property
    def fields(self) -> list[str]:
        return [path for path, values in ((PARAMETERS, self.parameters), (FIELD, self.rules)) if values]


@dataclass(frozen=True)
class Answer:
    """``pod`` is the uid of the pod that was asked. An upgrade or a rollback changes only its ``version``."""

    pod: str
    version: str
    change: Change
    results: TrialResults

    def holds_for(self, member: Instance, change: Change) -> bool:
        return (self.pod, self.change) == (member.uid, change) and member.server_version in ("", self.version)


@dataclass
class Trials:
    """The last answer for each cluster. Only if ``is_operator``, this process connects from the operator's address."""

    is_operator: bool = True
    _answers: dict[Key, Answer] = field(default_factory=dict)

    async def results(self, kube: Kube, observed: Observed, ctx: Context, superuser: Address | None) -> TrialResults:
        """Try what the manifest changes. ``ctx`` has the manifest as it is written."""
        results = await self._starts(kube, observed, ctx, superuser)
        if not (values := _lowered(observed, ctx)):
            return results
        used = await _in_use(superuser)
        if used is None and not self.is_operator:
            reason = "whether slots or prepared transactions need the current value, which the operator checks itself"
            untried = {f"{PARAMETERS}.{name}": reason for name in values}
            return replace(results, untried={**results.untried, **untried})
        return replace(results, needed=dict(still_needed(values, used)))

    async def _starts(self, kube: Kube, observed: Observed, ctx: Context, superuser: Address | None) -> TrialResults:
        change, member = Change.of(observed, ctx), _member(observed)
        if not change.fields:
            self.evict(observed.key)
            return NO_RESULTS
        if member is None:
            return self._without_trial(observed.key, change, "no running server can be asked")
        answer = self._answers.get(observed.key)
        if answer is not None and answer.holds_for(member, change):
            return answer.results
        try:
            results = await _try(partial(_run, kube, observed.key, member), _present(observed), change, member)
        except Fenced:
            raise
        except (PgherdError, NotTried) as error:
            logger.info("%s: cannot try %s: %s", observed.key, " and ".join(change.fields), error)
            results = replace(self._without_trial(observed.key, change, str(error)), has_failed=self.is_operator)
        if change.rules and superuser is not None:
            with suppress(DatabaseError, Unreachable):
                results = replace(results, clients=await self._clients(observed, ctx, superuser))
        self._answers[observed.key] = Answer(member.uid, member.server_version, change, results)
        return results

    def evict(self, key: Key) -> None:
        """The cluster is gone, or nothing is to be tried."""
        self._answers.pop(key, None)

    def _without_trial(self, key: Key, change: Change, reason: str) -> TrialResults:
        """Keep the earlier refusals of values that the manifest still has."""
        untried = dict.fromkeys(change.fields, reason)
        if (answer := self._answers.get(key)) is None:
            return TrialResults(untried=untried)
        same = dict(answer.change.parameters.items() & change.parameters.items())
        refused = {name: why for name, why in answer.results.parameters.items() if name in same}
        return replace(answer.results, parameters=refused, untried=untried)

    async def _clients(self, observed: Observed, ctx: Context, superuser: Address) -> Mapping[str, Sequence[str]]:
        """Ask the server, because a service mesh or NAT hides the addresses of pods."""
        members = [one.name for one in observed.instances]
        async with connect(superuser) as connection:
            return dict(await fetch(connection, _CLIENTS, members, pooler_user(ctx), self.is_operator))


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
    return _tried(present.values) if present is not None else {}


def _tried(parameters: Parameters) -> Parameters:
    """Select the parameters to try. Patroni would drop a wrong word, which resets the parameter."""
    return {
        name: value
        for name, value in parameters.items()
        if (is_tried(name) or name.lower() in CHOICES) and "$(" not in value
    }


async def _try(run: Run, present: Parameters, change: Change, member: Instance) -> TrialResults:
    loaded = [without_pam(line) for line in change.rules] if lacks_pam(member) else change.rules
    rules = await refused_rules(run, loaded) if loaded else {}
    parameters = await refused_parameters(run, present, change.parameters) if change.parameters else {}
    return TrialResults(parameters, {change.rules[position]: why for position, why in rules.items()})


async def _run(kube: Kube, key: Key, member: Instance, start: Start) -> str:
    command = Command(start.command(), DATABASE_CONTAINER, start.stdin, TIMEOUT, reads=True, keeps_input=True)
    done = await execute(kube, PODS.at(key.namespace, member.name), command)
    return done.stderr.decode("utf-8", "replace")
