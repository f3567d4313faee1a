"""Operations that meet a fault while they run. Their names are ``OPERATION/STAGE/FAULT``. The drill decides when.

The operator runs in short slices until the operation records the stage, or a later one. So the operation is really
running when the fault strikes. Afterwards, the team does only what the status says.

Invariant: the operation ends, and writes return. A row may be missing only if the fault left no copy of it, or if a
command has announced its loss.
"""

from __future__ import annotations

import contextlib
import random
import shlex
import signal
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from tests.support.host.polling import PATIENCE
from tests.support.host.system_processes import Process, signal_all
from tests.support.kube.operation_objects import delete_unfinished, listed, unfinished
from tests.support.platform.disasters import losing_volume
from tests.support.platform.platforms import broken_invariants, eventually
from tests.system.e2e.interruptions.cures import asks_for_version, cures
from tests.system.e2e.interruptions.faults import CANCELS, COMPLETES
from tests.system.e2e.interruptions.judge import CURE_AFTER, FAULT_LASTS
from tests.system.e2e.interruptions.leftovers import preparations
from tests.system.e2e.interruptions.phases import COPYING, PREPARING, REJOINING, SLICE, SWITCHING
from tests.system.e2e.interruptions.survivors import newest_on_volumes, newest_row, wal_in_folder
from tests.system.e2e.interruptions.writer import UNREACHABLE
from tests.system.random_user import changes, recovery
from tests.system.random_user.catalog import Condition, Operation, alone, replicated, running, without_previous_data
from tests.system.random_user.judge import complaints
from tests.system.random_user.ledger import Interruption, Snapshot
from tests.system.random_user.team import LOSS, Team, timestamp

LOST_VOLUME = ("which leads, was deleted", "had every commit")
"""Invariants that assume that no volume is lost. The ledger judges those cases."""


@dataclass(frozen=True)
class Request:
    """The words of a command. ``target`` is the content that it puts in place, unless it keeps all rows."""

    words: Sequence[object]
    target: Snapshot | None = None


@dataclass(frozen=True)
class Subject:
    """An operation with stages. If it ``edits`` the manifest, Git can take that back."""

    name: str
    request: Callable[[Team], Request]
    stages: Sequence[str]
    needs: tuple[Condition, ...]
    edits: bool = False


@dataclass
class Strike:
    """``primary`` and ``spec`` are those from before the operation. A lost volume fills in the others."""

    team: Team
    primary: str
    spec: Mapping[str, Any]
    newest: dict[str, int] = field(default_factory=dict)
    """The newest row on each surviving volume."""
    archived: int = 0
    lost_at: float = 0
    cures: list[tuple[str, ...]] = field(default_factory=list)

    @property
    def destroyed(self) -> set[int]:
        """The rows of which no copy was left. A place that has a commit also has the earlier ones."""
        newest, writes = max([self.archived, *self.newest.values()]), self.team.application.ledger.writes.copy()
        return {row for row, write in writes.items() if row > newest and write.sent < self.lost_at}

    @property
    def leader(self) -> str:
        """No pod has the label in the middle of a switch."""
        return self.team.cluster.primary() or self.primary

    @property
    def replica(self) -> str:
        return max(self.team.cluster.pods().keys() - {self.leader}, default="")


@dataclass(frozen=True)
class Fault:
    """If the fault lasts, ``inject`` returns its end. ``outcomes`` says by stage if the operation must take effect."""

    name: str
    inject: Callable[[Strike], Callable[[], object] | None]
    outcomes: Mapping[str, bool] = field(default_factory=dict)
    loses_volume: bool = False


# --- the operations ---------------------------------------------------------------------------------------------------


def _upgrade(team: Team) -> Request:
    return Request(("upgrade", team.name, "--to", team.version + 1))


def _upgrade_logically(team: Team) -> Request:
    recovery.require_logical_wal(team)
    return Request((*_upgrade(team).words, "--strategy", "logical"))


def _restore(team: Team) -> Request:
    target = recovery.targets(team)[-1]
    return Request(("restore", team.name, "--in-place", "--at", timestamp(target.time)), target)


def _roll_back(team: Team) -> Request:
    target = None if team.is_rollback_lossless() else team.previous
    return Request((recovery.command_for_previous_data(team), team.name, "--back"), target)


def _move(team: Team) -> Request:
    changes.shrink_volumes(team)
    return Request(("move", team.name))


ALL_STAGES = (PREPARING, SWITCHING, REJOINING)
SUBJECTS = (
    Subject("upgrade", _upgrade, ALL_STAGES, (recovery.upgradable,), edits=True),
    Subject("upgrade-logically", _upgrade_logically, ALL_STAGES, (recovery.upgradable,), edits=True),
    Subject("restore-in-place", _restore, ALL_STAGES, (without_previous_data,)),
    Subject("back", _roll_back, (SWITCHING, REJOINING), (recovery.can_roll_back,)),
    Subject("move", _move, (COPYING, SWITCHING), (without_previous_data,)),
)

# --- the faults -------------------------------------------------------------------------------------------------------


def _lose_volume(strike: Strike, member: str) -> None:
    team = strike.team
    with losing_volume(team.machine, member):
        strike.lost_at = time.time()
        strike.newest = newest_on_volumes(team.machine, [team.cluster], member)
        strike.archived = newest_row(wal_in_folder(team.machine.home / "archives", since=team.history[-1].time))
    team.transcript.add(f"{member} loses its volume; newest rows: {strike.newest}; archived: {strike.archived}")


def _keep_replica_away(strike: Strike) -> Callable[[], object]:
    team, replica, away = strike.team, strike.replica, contextlib.ExitStack()
    team.transcript.add(f"{replica} stays away")
    away.enter_context(team.machine.staying_dead(replica))
    team.machine.kill_pod(replica)
    return away.close


def _kill_operator(strike: Strike) -> Callable[[], object]:
    strike.team.machine.operator.kill()
    return strike.team.machine.operator.start


def _take_edit_back(strike: Strike) -> None:
    strike.team.patch(postgresql={"version": strike.spec["postgresql"]["version"]})


REVERTED = Fault("reverted", _take_edit_back, CANCELS)
FAULTS = (
    Fault("lost-primary", lambda strike: _lose_volume(strike, strike.leader), loses_volume=True),
    Fault("lost-replica", lambda strike: _lose_volume(strike, strike.replica), loses_volume=True),
    Fault("replica-away", _keep_replica_away, {COPYING: True, REJOINING: True}),
    Fault("operator-killed", _kill_operator, {PREPARING: True, COPYING: True, **COMPLETES}),
    Fault("cancelled", lambda strike: delete_unfinished(strike.team.machine.api), CANCELS),
    REVERTED,
)

# --- one interruption -------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Interrupted:
    subject: Subject
    stage: str
    fault: Fault

    @property
    def operation(self) -> Operation:
        name = f"{self.subject.name}/{self.stage}/{self.fault.name}"
        return Operation(name, self.run, (running, replicated, alone, *self.subject.needs), weight=0)

    def run(self, team: Team) -> None:
        ledger, claims = team.application.ledger, _claims(team)
        request = self.subject.request(team)
        team.application.wait_for_write()
        strike, before = Strike(team, team.cluster.primary(), team.spec), _preparations(team)
        event = Interruption(time.time(), ledger.data(), request.target)
        with _in_background(team, request.words) as command:
            stage = self._strike(strike, command)
            _follow_status(strike, command)
        previous = ledger.snapshot(event.begin, time.time())
        gave_up = any("--back" in cure for cure in strike.cures)
        ledger.outlive(replace(event, destroyed=strike.destroyed, gave_up=gave_up), ledger.expected(), team.rows())
        is_move = self.subject.request is _move
        is_done = claims.isdisjoint(_claims(team)) if is_move else ledger.data() != event.data
        team.transcript.add(f"the operation took {'' if is_done else 'no '}effect")
        required = self.fault.outcomes.get(COPYING if is_move and stage else stage, is_done)  # it can always stop
        assert is_done == required, f"that is wrong after {self.fault.name} in {stage}"
        if not is_done:
            eventually(lambda: _preparations(team) <= before, "the preparations are undone")
        if is_move and not is_done:
            team.pgherd("move", team.name, "--yes")
        if self.fault.loses_volume or gave_up:
            team.previous = None
        elif is_done and not is_move:
            team.previous = previous
        excused = LOST_VOLUME if self.fault.loses_volume else ()
        broken = [text for text in broken_invariants() if not LOSS.search(text) and not text.endswith(excused)]
        assert not broken, "; ".join(broken)

    def _strike(self, strike: Strike, command: Process) -> str:
        """Return the stage in which the fault has struck; empty if the operation has ended before."""
        team, stages = strike.team, self.subject.stages
        with _held_in(team, stages[stages.index(self.stage) :], command) as stage:
            if not stage:
                assert command.running.returncode == 0, "the command fails without a fault"
                return ""
            team.interruptions.append(f"{self.subject.name}/{stage}/{self.fault.name}")
            team.transcript.add(f"in the stage {stage}: {self.fault.name}")
            end_fault = self.fault.inject(strike)
        if end_fault:
            end = time.time() + FAULT_LASTS
            eventually(lambda: time.time() > end, "the fault has lasted")
            end_fault()
        return stage


def _claims(team: Team) -> set[str]:
    return {claim["metadata"]["uid"] for claim in team.cluster.children("persistentvolumeclaims").values()}


def _preparations(team: Team) -> set[str]:
    return preparations(team.machine, team.cluster, lambda query: team.ask(query, role="postgres"))


@contextlib.contextmanager
def _in_background(team: Team, words: Sequence[object]) -> Iterator[Process]:
    """The fault may make the command fail."""
    arguments = [*map(str, words), "--yes"]
    team.transcript.add(f"{shlex.join(['pgherd', *arguments])} &")
    log = team.machine.home / f"command-{next(team.numbers)}.log"
    command = Process([*team.machine.program, *arguments], log, {"COLUMNS": "400"})
    command.start()
    try:
        yield command
    finally:
        command.kill()
        team.output += log.read_text()
        team.transcript.add_output(log.read_text())


@contextlib.contextmanager
def _held_in(team: Team, stages: Sequence[str], command: Process) -> Iterator[str]:
    """Suspend the operator during the block, and yield the stage. It is empty if the command has ended first."""
    deadline = time.monotonic() + PATIENCE
    while not command.ended():
        assert time.monotonic() < deadline, f"the operation does not reach {stages[0]}"
        operator = [team.machine.operator.running.pid]
        signal_all(operator, signal.SIGSTOP)
        try:
            for status in (one.get("status", {}) for one in unfinished(team.machine.api)):
                if status.get("phase") == "Running" and status.get("stage") in stages:
                    yield status["stage"]
                    return
        finally:
            signal_all(operator, signal.SIGCONT)
        time.sleep(SLICE)
    yield ""


def _follow_status(strike: Strike, command: Process) -> None:
    """Wait until all operations have ended, and writes are back. If they stay away, run the printed cures."""
    team, writes = strike.team, strike.team.application.ledger.writes
    since = time.time()
    while True:
        last = writes[max(writes.copy())]
        with contextlib.suppress(*UNREACHABLE):
            if last.sent > max(since, time.time() - 1) and command.ended() and _is_at_rest(team):
                return
        if time.time() - max(since, last.acknowledged) > CURE_AFTER and _cure(strike):
            since = time.time()
        if time.time() - since > PATIENCE:
            waiting = [one.get("status") for one in unfinished(team.machine.api)]
            said = list(complaints(team.cluster.resource["status"]))
            raise AssertionError(f"the last write was {time.time() - last.sent:.0f} s ago; {waiting=}; status: {said}")
        time.sleep(1)


def _is_at_rest(team: Team) -> bool:
    """If the manifest has another version than the server, the team corrects it when the status asks for that."""
    if unfinished(team.machine.api):
        return False
    version = team.route.ask(recovery.SERVER_VERSION)
    if version != team.version and any(map(asks_for_version, _messages(team))):
        team.patch(postgresql={"version": str(version)})
    awaits_move = "pgherd move" in team.cluster.condition("Stalled").get("message", "")
    return version == team.version and (team.cluster.settled() or awaits_move) and team.cluster.replicates()


def _messages(team: Team) -> list[str]:
    return [one["message"] for one in team.cluster.resource["status"]["conditions"]]


def _cure(strike: Strike) -> bool:
    """Run the first printed command that was not tried yet. It must succeed."""
    team = strike.team
    last = [one.get("status", {}).get("message", "") for one in listed(team.machine.api)[-1:]]
    best = max(strike.newest, key=strike.newest.__getitem__, default=strike.replica)
    for words in cures("\n".join([*_messages(team), *last]), {"MEMBER": best, "NAME": team.name}):
        if words not in strike.cures:
            strike.cures.append(words)
            team.pgherd(*words, "--yes")
            return True
    return False


KINDS = [
    Interrupted(subject, stage, fault)
    for subject in SUBJECTS
    for stage in subject.stages
    for fault in FAULTS
    if subject.edits or fault is not REVERTED
]


def possible(team: Team) -> list[Subject]:
    return [subject for subject in SUBJECTS if all(condition(team) for condition in subject.needs)]


def choose(team: Team, fate: random.Random) -> Operation:
    subject = fate.choice(possible(team))
    return fate.choice([kind for kind in KINDS if kind.subject is subject]).operation
