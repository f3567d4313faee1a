"""Holds the system in a phase while the fault is injected.

The processes that could end a phase run only in short slices, and the phase is checked while they are suspended. So a
phase cannot end between the check and the fault. If the operation ends without reaching it, the cell fails.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import signal
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from tests.support.host.polling import PATIENCE
from tests.support.host.releases import installed
from tests.support.host.system_processes import signal_all
from tests.support.platform.platforms import eventually
from tests.system.e2e.interruptions.scene import NAME, Scene
from tests.system.e2e.interruptions.verdicts import PhaseMissed
from tests.system.e2e.interruptions.writer import UNREACHABLE

SLICE = 0.1
"""Seconds for which a held process runs between two checks."""
PREPARING, COPYING, SWITCHING, REJOINING = "Preparing", "Copying", "Switching", "Rejoining"


@dataclass(frozen=True)
class Phase:
    """``hold`` gets the function that begins the operation, and yields in the phase.

    ``stage`` is what the operation must record meanwhile. ``step`` is the pattern of its step, ``journal`` the phase of
    the primary's journal, and ``fields`` gives what the manifest needs for the hold.
    """

    name: str
    hold: Callable[[Scene, Callable[[], None]], contextlib.AbstractContextManager[None]]
    stage: str = ""
    step: str = ""
    journal: str = ""
    fields: Callable[[str], dict[str, Any]] = field(default=lambda _release: {})


def in_stage(stage: str, *phases: Phase) -> list[Phase]:
    return [replace(phase, stage=stage) for phase in phases]


@contextlib.contextmanager
def suspended(scene: Scene, processes: Callable[[], Sequence[int]], reached: Callable[[], object]) -> Iterator[None]:
    """Run the processes in slices until the phase is reached, and keep them suspended during the block."""
    deadline = time.monotonic() + PATIENCE
    for slices in itertools.count(1):
        pids = processes()
        signal_all(pids, signal.SIGSTOP)
        try:
            if _is_true(reached):
                yield
                return
        finally:
            signal_all(pids, signal.SIGCONT)
        has_ended = slices % 20 == 0 and scene.operations() and not scene.unfinished()
        if time.monotonic() > deadline or (has_ended and all(command.ended() for command in scene.commands)):
            raise PhaseMissed("the operation has ended" if has_ended else f"not reached within {PATIENCE} s")
        time.sleep(SLICE)


def _is_true(check: Callable[[], object]) -> bool:
    with contextlib.suppress(*UNREACHABLE):
        return bool(check())
    return False


def _operator(scene: Scene) -> Callable[[], list[int]]:
    return lambda: [process.pid] if (process := scene.place.operator.running) else []


def _program(scene: Scene, member: str, words: str) -> Callable[[], list[int]]:
    return lambda: [pid for pid, line in scene.place.pids(member).items() if words in line]


def when(name: str, reached: Callable[[Scene], object], *, step: str = "") -> Phase:
    """Return a phase that only the operator can end."""

    @contextlib.contextmanager
    def hold(scene: Scene, begin: Callable[[], None]) -> Iterator[None]:
        begin()
        with suspended(scene, _operator(scene), lambda: reached(scene)):
            yield

    return Phase(name, hold, step=step)


def step(pattern: str) -> Phase:
    """Return the phase in which an operation runs a step of this name."""

    def runs(scene: Scene) -> bool:
        steps = (step for one in scene.unfinished() for step in one.get("status", {}).get("steps", ()))
        return any(fnmatchcase(step["name"], pattern) and step["state"] == "Running" for step in steps)

    return when("-".join(pattern.replace("*", "").split()), runs, step=pattern)


def _has_second_directory(scene: Scene) -> bool:
    return bool(scene.unfinished()) and (scene.place.volume(scene.cluster.primary()) / "pgroot/data_new").exists()


JOB_AT_WORK = when("job-at-work", _has_second_directory)
"""The primary's job has begun to build the new data."""


@contextlib.contextmanager
def _before(_scene: Scene, begin: Callable[[], None]) -> Iterator[None]:
    yield
    begin()


BEFORE = Phase("before", _before)
"""The fault comes first, so the operation begins on a system that has it."""


@contextlib.contextmanager
def _in_a_replica(scene: Scene, begin: Callable[[], None]) -> Iterator[None]:
    begin()
    scene.held = scene.synchronous
    yield


IN_A_REPLICA = Phase("in-a-replica", _in_a_replica)
"""The fault meets the synchronous replica instead of the primary."""


def journal(phase: str) -> Phase:
    """Return a phase of the primary's journal. Some last for microseconds, so the pod suspends itself."""

    def fields(release: str) -> dict[str, Any]:
        packages = [str(installed(release))] if release else []
        packages += [path for path in sys.path if path.endswith(("site-packages", "/src"))]
        path = os.pathsep.join([str(Path(__file__).with_name("in_pod")), *packages])
        return {"env": [{"name": "PYTHONPATH", "value": path}]}

    @contextlib.contextmanager
    def hold(scene: Scene, begin: Callable[[], None]) -> Iterator[None]:
        volume = scene.place.volume(scene.cluster.primary())
        (volume / "hold-journal").write_text(phase)
        begin()
        with suspended(scene, list, (volume / "journal-held").exists):
            assert json.loads((volume / "pgroot/upgrade/journal.json").read_text())["phase"] == phase
            yield
        (volume / "hold-journal").unlink(missing_ok=True)

    return Phase(f"journal-{phase}", hold, journal=phase, fields=fields)


@contextlib.contextmanager
def _keeper_exchanges(scene: Scene, begin: Callable[[], None]) -> Iterator[None]:
    """The member that kept the previous data has swapped it in, and has not started it."""
    volumes = {member: scene.place.volume(member) for member in scene.cluster.pods()}

    def held() -> str:
        return next((member for member, volume in volumes.items() if (volume / "journal-held").exists()), "")

    for volume in volumes.values():
        (volume / "hold-journal").write_text("exchange")
    begin()
    with suspended(scene, list, held):
        scene.held = held()
        yield
    for volume in volumes.values():
        (volume / "hold-journal").unlink(missing_ok=True)


KEEPER_EXCHANGES = Phase("keeper-exchanges", _keeper_exchanges, fields=journal("exchange").fields)


@contextlib.contextmanager
def _synchronous_replica_stops(scene: Scene, begin: Callable[[], None]) -> Iterator[None]:
    """The replica that was synchronous has stopped, and the primary has just begun to commit without it."""
    cluster, replica = scene.cluster, scene.synchronous
    primary, uid = cluster.primary(), cluster.uids()[replica]
    address = cluster.pods()[primary]["status"]["podIP"]

    def stops() -> bool:
        pod = cluster.pods().get(replica)
        return pod is None or pod["metadata"]["uid"] != uid or "deletionTimestamp" in pod["metadata"]

    def commits_without_it() -> bool:
        return replica not in cluster.ask("SHOW synchronous_standby_names", address)

    begin()
    patroni = _program(scene, primary, "-m pgherd_instance.patroni")
    with suspended(scene, _operator(scene), stops), suspended(scene, patroni, commits_without_it):
        scene.writer.progress(5)
        yield


SYNCHRONOUS_REPLICA_STOPS = Phase("synchronous-replica-stops", _synchronous_replica_stops)


@contextlib.contextmanager
def _one_copy(scene: Scene, begin: Callable[[], None]) -> Iterator[None]:
    """The new data accepts writes, and has no other copy. Both a replica's copy and a backup wait for a checkpoint."""
    primary, old = scene.cluster.primary(), scene.writer.writes[-1].data
    begin()
    with suspended(scene, _program(scene, primary, ": checkpointer"), lambda: scene.writer.writes[-1].data != old):
        # Meanwhile the replicas learn of the new data, and decide what becomes of theirs.
        scene.writer.progress(150)
        if scene.cluster.ask("SELECT count(*) FROM pg_stat_replication WHERE replay_lsn IS NOT NULL"):
            raise PhaseMissed("a replica already has the new data")
        yield


ONE_COPY = Phase("new-data-has-one-copy", _one_copy)


def wanted_members(scene: Scene) -> int:
    return int(scene.place.api.get(f"{scene.place.apps}/statefulsets/{NAME}")["spec"]["replicas"])


@contextlib.contextmanager
def _last_member(scene: Scene, begin: Callable[[], None]) -> Iterator[None]:
    """The other members have stopped, and the last one has commits that their volumes lack."""
    begin()
    with suspended(scene, _operator(scene), lambda: wanted_members(scene) == 1):
        eventually(lambda: len(scene.cluster.pods()) == 1, "one member is left")
        scene.writer.progress(20)
        yield


LAST_MEMBER = Phase("one-member-left", _last_member)
