"""Runs one cell, and checks four invariants without any code of the product.

1. No acknowledged commit is discarded that a surviving volume or the archive holds, unless the user agreed.
2. Two servers never acknowledge writes at the same time.
3. Writes return by themselves, or by the printed cure. The status is true meanwhile, and the result can be restored.
4. The operation ends. It takes effect or leaves nothing behind, as its stage and the fault demand.

After the fault, the judge acts only through the command line and the manifests. It never writes to Patroni's store.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator, Set
from datetime import datetime
from functools import partial
from typing import Any

from tests.support.host.polling import PATIENCE
from tests.support.host.system_processes import Process
from tests.support.platform.clusters import CONFIRMING, Cluster
from tests.support.platform.platforms import eventually, merged
from tests.system.e2e.commands import pgherd
from tests.system.e2e.interruptions.cells import Cell
from tests.system.e2e.interruptions.cures import asks_for_version, cures
from tests.system.e2e.interruptions.faults import REVERTED
from tests.system.e2e.interruptions.leftovers import has_sound_slots, preparations
from tests.system.e2e.interruptions.phases import REJOINING
from tests.system.e2e.interruptions.scene import COPY, Scene, new_scene
from tests.system.e2e.interruptions.verdicts import (
    CommitsDiscarded,
    CureFails,
    FalseStatus,
    Leftovers,
    NeverEnds,
    NotRestorable,
    PhaseMissed,
    TwoWriters,
    WritesDoNotReturn,
    WrongOutcome,
)
from tests.system.e2e.interruptions.writer import OWNER, UNREACHABLE, Write, overlap, rows_in
from tests.system.random_user.ledger import ranges

STATUS_LAG = 45.0
"""Seconds for which the status may contradict the application. Patroni's lock alone lasts 20."""
CURE_AFTER = 45.0
"""Seconds without writes before the user follows the status, and between two cures."""
FAULT_LASTS = 20.0
"""Seconds for which the operation has to live with a fault that can end."""
STEADY_ROWS = 100
"""Writes have returned once one session has written this many rows."""
CURES = ("Failover", "Resume", "Revert", "Rebuild")
SERVER_VERSION = "SELECT (current_setting('server_version_num')::int / 10000)::text"


def judge(cell: Cell, cleanup: contextlib.ExitStack, *, release: str = "", production: bool = False) -> Scene:
    """Raise one of :mod:`.verdicts` if the cell breaks an invariant. ``cleanup`` ends the servers."""
    fields = merged(cell.operation.fields, cell.phase.fields(release))
    if size := cell.fault.volume_size:
        fields = merged(fields, {"volume": {"size": size, "maxSize": size}})
    scene = new_scene(cleanup, fields, release=release, production=production, limited=bool(size))
    with _with_evidence(scene):
        _prepare(scene, cell)
        observer, before = Observer(scene), _preparations(scene)
        with contextlib.ExitStack() as fault:
            with cell.phase.hold(scene, lambda: cell.operation.begin(scene)):
                if cell.phase.stage and not release:
                    _require_stage(scene, cell.phase.stage)
                observer.note_operations()
                scene.note(f"in the phase {cell.phase.name}: {cell.fault.name}")
                fault.enter_context(cell.fault.inject(scene))
            _live_with_fault(observer, cell)
        cell.operation.finish(scene)
        observer.watch(lambda: "standby" not in scene.writing().resource["spec"], "the writes are where they should be")
        observer.wait_for_writes()
        _reunite(scene)
        observer.watch(lambda: _has_ended(scene), "the operation ends", NeverEnds)
        scene.wait_sound()
        observer.wait_for_writes()
        observer.watch(lambda: has_sound_slots(scene.awake()), "the pair uses each of its slots", Leftovers)
        _check_restore(scene)
        _check_outcome(observer, cell, before)
        scene.note(f"passed: {len(scene.writer.writes)} commits, of which the fault destroyed {len(scene.destroyed)}")
    return scene


def _prepare(scene: Scene, cell: Cell) -> None:
    cell.operation.prepare(scene)
    cell.fault.prepare(scene)
    scene.wait_sound()
    members = scene.cluster.patroni(scene.cluster.primary())["members"]
    (scene.synchronous,) = (one["name"] for one in members if one["role"] in CONFIRMING)
    scene.original, scene.data = scene.cluster.resource["spec"], scene.writer.writes[-1].data
    scene.earlier = {one["metadata"]["uid"] for one in scene.operations()}
    scene.note("the cluster is sound")


def _preparations(scene: Scene) -> set[str]:
    return preparations(scene.place, scene.cluster, partial(scene.cluster.ask, database=OWNER["database"]))


def _require_stage(scene: Scene, stage: str) -> None:
    """The operator may need a pass to learn of a phase in which a pod is held."""
    try:
        eventually(lambda: scene.stage() == stage, "the operation records its stage", STATUS_LAG)
    except AssertionError:
        raise PhaseMissed(f"the operation records the stage {scene.stage()!r} instead of {stage}") from None


def _live_with_fault(observer: Observer, cell: Cell) -> None:
    """Without stages, only time shows what a single fault does. Otherwise the end of the operation shows it."""
    scene, end = observer.scene, time.time() + FAULT_LASTS
    if cell.fault.must_show:
        observer.wait_for_complaint()
    if scene.full:
        observer.watch(lambda: _names_full_volume(scene), "the status names the full volume", FalseStatus)
    if scene.away and cell.phase.stage:
        observer.wait_for_writes()
    if scene.away and cell.phase.stage == REJOINING:
        _check_rejoining(observer)
    if cell.fault.lasts or not cell.phase.stage:
        observer.watch(lambda: time.time() > end, "the fault has lasted")


def _names_full_volume(scene: Scene) -> bool:
    """True if ``DiskSpace`` names the member, and a message names the field."""
    space = scene.cluster.condition("DiskSpace")
    is_named = space.get("status") == "False" and scene.full in space["message"]
    return is_named and any("spec.volume.size" in message for message in _messages(scene))


def _check_rejoining(observer: Observer) -> None:
    """An operation that waits for a replica names it, and lets a backup go first."""
    scene = observer.scene

    def names_it() -> bool:
        return all(scene.away in one["status"]["message"] for one in scene.unfinished())

    observer.watch(names_it, f"the operation names {scene.away}", FalseStatus)
    scene.start("backup", scene.cluster.name)
    observer.watch(scene.commands[-1].ended, "a backup ends while the replica is down", CureFails)
    if scene.commands[-1].running.returncode:
        raise CureFails("a backup fails while the replica is down")


def _has_ended(scene: Scene) -> bool:
    """If the manifest is left with another version or size, the user corrects it when the status asks for that."""
    if scene.unfinished():
        return False
    cluster = scene.writing()
    version = cluster.ask(SERVER_VERSION)
    if "set spec.volume.size back" in cluster.condition("Stalled").get("message", "") and cluster.replicates():
        scene.note("spec.volume.size is set back")
        cluster.change(volume=scene.original["volume"])
        return False
    if cluster.resource["spec"]["postgresql"]["version"] == version:
        return cluster.settled()
    if any(asks_for_version(one["message"]) for one in _conditions(cluster)):
        scene.note(f"spec.postgresql.version is set to {version}")
        cluster.change(postgresql={"version": version})
    return False


def _check_outcome(observer: Observer, cell: Cell, before: Set[str]) -> None:
    """This comes last, so that an operation that must not start has had the time to do so."""
    scene, operation = observer.scene, cell.operation
    if operation.is_done is None:
        return
    observer.watch(lambda: all(one.ended() for one in scene.commands), "all commands end", NeverEnds)
    is_done, required = operation.is_done(scene), cell.required_outcome
    # A command probes the operator with an operation that it never approves.
    approved = (one for one in observer.operations.values() if one["spec"].get("approved", True))
    runs = [one for one in approved if one["spec"]["action"] == operation.action]
    results = [one.get("status", {}).get("phase") for one in runs]
    if required not in (None, is_done):
        raise WrongOutcome(f"the operation took {'' if is_done else 'no '}effect, with the results {results}")
    if required is not None and len(runs) > 1:
        raise WrongOutcome(f"another operation has started: {runs[-1]['metadata']['name']}")
    if len({one["spec"].get("arguments", {}).get("strategy") for one in runs}) > 1:
        raise WrongOutcome("the upgrade has turned into another strategy")
    if required and "Failed" in results:
        raise WrongOutcome("the operation took effect, but reports a failure")
    if results[-1] == "Succeeded" and not is_done and not observer.tried and cell.fault is not REVERTED:
        raise WrongOutcome("the operation took no effect, but reports its success")
    if not is_done:

        def left() -> set[str]:
            return _preparations(scene) - before

        deadline = time.time() + STATUS_LAG
        observer.watch(lambda: not left() or time.time() > deadline, "the preparations are undone")
        if found := left():
            raise Leftovers(f"the operation has left {', '.join(sorted(found))}")
    with scene.writing().connect(**OWNER) as session:
        session.execute("CREATE TABLE schema_change ()")


def _reunite(scene: Scene) -> None:
    """After an edit was reverted, both manifests can ask for writes. The manual makes the other one a standby."""
    writing = scene.writing()
    for cluster in scene.clusters:
        spec = cluster.resource["spec"]
        if cluster is not writing and "standby" not in spec and not spec.get("hibernated"):
            if cluster.settled():
                raise FalseStatus(f"{cluster.name} takes no writes and is no standby, but reports no problem")
            scene.start("demote", cluster.name, "--follow", writing.name)


class Observer:
    """Checks the invariants whenever the judge waits, and runs the printed cures if writes stay away."""

    def __init__(self, scene: Scene) -> None:
        self.scene = scene
        self._last_cure = self._last_true_status = 0.0
        self.tried: dict[tuple[str, ...], Process] = {}
        self.operations: dict[str, Any] = {}
        """The last state of each operation by its UID, including the deleted ones."""
        self._checked_session = 0

    def note_operations(self) -> None:
        for one in self.scene.operations():
            uid, status = one["metadata"]["uid"], one.get("status", {})
            if status != self.operations.get(uid, {}).get("status", {}):
                state = ", ".join(status[key] for key in ("phase", "stage") if key in status)
                self.scene.note(f"{one['metadata']['name']} ({state}): {status.get('message')}")
            self.operations[uid] = one

    def watch(
        self, is_done: Callable[[], object], what: str, verdict: Callable[[str], Exception] = AssertionError
    ) -> None:
        """Check the invariants until ``is_done``. Each cure renews the patience."""
        begin = self._last_true_status = time.time()
        while True:
            writes = self.scene.writer.writes.copy()
            silence = time.time() - writes[-1].acknowledged
            if both := overlap(writes):
                raise TwoWriters(f"{both[0].member} and {both[1].member} acknowledged writes at the same time")
            if writes[-1].session != self._checked_session:
                self._check_rows()
            with contextlib.suppress(*UNREACHABLE):
                self.note_operations()
                self._check_status(silence)
                if is_done():
                    return
                if min(silence, time.time() - max(begin, self._last_cure)) > CURE_AFTER:
                    self._cure()
            if time.time() - max(begin, self._last_cure) > PATIENCE:
                if silence > CURE_AFTER:
                    raise WritesDoNotReturn(f"no write for {silence:.0f} s; cures: {list(map(' '.join, self.tried))}")
                raise verdict(f"after {PATIENCE} s still not: {what}")
            time.sleep(1)

    def wait_for_writes(self) -> None:
        begin = time.time()

        def is_steady() -> bool:
            recent = self.scene.writer.since(begin)[-STEADY_ROWS:]
            return len(recent) == STEADY_ROWS and recent[0].session == recent[-1].session and self._check_rows()

        self.watch(is_steady, "writes return")

    def wait_for_complaint(self) -> None:
        """A hibernated source is never ready, so its status is no evidence of a fault in its standby."""
        deadline = time.time() + 2 * STATUS_LAG
        clusters = self.scene.awake() or self.scene.clusters

        def complains() -> bool:
            if problems := [line for cluster in clusters for line in _problems(cluster)]:
                self.scene.note(f"the status says: {problems}")
            elif time.time() > deadline:
                raise FalseStatus("the status does not show the fault")
            return bool(problems)

        self.watch(complains, "the status shows the fault")

    def _check_rows(self) -> bool:
        """Compare the member that accepts writes with all that was acknowledged before. False if it cannot be read."""
        scene, writes = self.scene, self.scene.writer.writes.copy()
        cluster, last = scene.writing(), writes[-1]
        try:
            found = rows_in(cluster, cluster.pods()[last.member]["status"]["podIP"])
        except UNREACHABLE:
            return False
        # Without a later write of that session, the answer may be from a member that has changed its role.
        if not _writes_again(scene, last):
            return False
        if lost := _required(scene, writes) - found:
            raise CommitsDiscarded(f"{last.member} accepts writes without the rows {ranges(lost)}")
        self._checked_session = last.session
        return True

    def _check_status(self, silence: float) -> None:
        """With writes, their cluster must be ready. Without them, the status must not be all good."""
        clusters = self.scene.clusters
        is_ready = self.scene.writing().condition("Ready").get("status") == "True"
        if silence < 2:
            is_true = is_ready
        else:
            is_true = not is_ready or (len(clusters) > 1 and not all(cluster.settled() for cluster in clusters))
        if is_true or self.scene.place.operator.ended():
            self._last_true_status = time.time()
        elif time.time() - self._last_true_status > STATUS_LAG:
            raise FalseStatus(f"Ready is {is_ready}, and the last write was {silence:.0f} s ago")

    def _cure(self) -> None:
        """Run the first printed command that was not tried yet. The earlier ones must have started."""
        scene = self.scene
        for words, command in self.tried.items():
            if command.running.poll():
                raise CureFails(f"the status prints pgherd {' '.join(words)}, which fails")
        for one in scene.unfinished() if self.tried else ():
            if (status := one.get("status", {})).get("phase", "Pending") == "Pending" and one["spec"][
                "action"
            ] in CURES:
                raise CureFails(f"{one['metadata']['name']} does not start: {status.get('message')}")
        volumes = {member: row for member, row in scene.newest.items() if member.startswith("acid-")}
        best = max(volumes, key=volumes.__getitem__, default=scene.synchronous)
        printed = "\n".join(_messages(scene))
        for words in cures(printed, {"MEMBER": best, "TIME": "latest", "NAME": scene.cluster.name}):
            if words not in self.tried:
                self._last_cure = time.time()
                scene.agreed_since = min(scene.agreed_since, _agreement(scene, words))
                scene.start(*words)
                self.tried[words] = scene.commands[-1]
                return


def _writes_again(scene: Scene, last: Write) -> bool:
    """True if the session of this write acknowledges one more within a second."""
    now = time.time()
    time.sleep(1)
    return any(write.session == last.session for write in scene.writer.since(now))


def _agreement(scene: Scene, cure: tuple[str, ...]) -> float:
    """Return the time after which a cure announces the loss of writes. A failover to the best member loses none."""
    if "--back" in cure:
        first = scene.writer.writes[0]
        return next((one.sent for one in scene.writer.writes if one.data != first.data), scene.agreed_since)
    moment = cure[cure.index("--at") + 1] if "--at" in cure else "latest"
    return scene.agreed_since if moment == "latest" else datetime.fromisoformat(moment).timestamp()


def _required(scene: Scene, writes: list[Write]) -> Set[int]:
    """Return the rows that the data of the last write must have."""
    kept = (one for one in writes if one.data == writes[-1].data or one.acknowledged < scene.agreed_since)
    return {write.row for write in kept} - scene.destroyed


def _conditions(cluster: Cluster) -> list[Any]:
    return list(cluster.resource.get("status", {}).get("conditions", ()))


def _problems(cluster: Cluster) -> Iterator[str]:
    for one in _conditions(cluster):
        if (one["type"], one["status"]) in (("Ready", "False"), ("Replicating", "False"), ("Degraded", "True")):
            yield f"{cluster.name}: {one['message']}"


def _messages(scene: Scene) -> Iterator[str]:
    """Yield what ``pgherd status`` shows of the clusters and their last operation, and the errors of commands."""
    for cluster in scene.clusters:
        yield from (one["message"] for one in sorted(_conditions(cluster), key=lambda one: one["type"] != "Ready"))
    yield from (one.get("status", {}).get("message", "") for one in scene.operations()[-1:])
    yield from (one.log.read_text().strip().rpartition("\n")[2] for one in scene.commands if one.running.poll())


def _check_restore(scene: Scene) -> None:
    """Restore the present into a new cluster of one member."""
    scene.note("the cluster is sound again")
    required = _required(scene, scene.writer.writes.copy())
    try:
        _, manifest = scene.restore_point()
        scene.note("the present is archived")
        small = {"spec": {"numberOfInstances": 1, "enableConnectionPooler": False}}
        scene.place.api.call("POST", scene.place.resources, merged(manifest, small))
        copy = Cluster(scene.place.api, COPY)
        eventually(lambda: copy.ask("SELECT NOT pg_is_in_recovery()"), "the restored cluster accepts writes")
    except AssertionError as error:
        raise NotRestorable(str(error)) from None
    if lost := required - eventually(lambda: rows_in(copy), "the restored cluster has rows"):
        raise NotRestorable(f"the restored cluster lacks the rows {ranges(lost)}")


@contextlib.contextmanager
def _with_evidence(scene: Scene) -> Iterator[None]:
    """Add the events, the status and the commands' output to a failure."""
    try:
        yield
    except AssertionError as failure:
        statuses = [pgherd(scene.place, "status", cluster.name).stdout for cluster in scene.clusters]
        outputs = [
            f"$ {' '.join(one.command[len(scene.place.program) :])}\n{one.log.read_text()}" for one in scene.commands
        ]
        failure.add_note("\n".join([*scene.diary, *statuses, *outputs]))
        raise
