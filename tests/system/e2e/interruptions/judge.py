"""Runs one cell, and checks three invariants without any code of the product.

1. No acknowledged commit is discarded that a surviving volume or the archive holds, unless the user agreed.
2. Two servers never acknowledge writes at the same time.
3. Writes return by themselves, or by the printed cure. The status is true meanwhile, and the result can be restored.

After the fault, the judge acts only through the command line and the manifests. It never writes to Patroni's store.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator, Set
from datetime import datetime
from typing import Any

import yaml

from tests.support.host.polling import PATIENCE
from tests.support.platform.clusters import CONFIRMING, Cluster
from tests.support.platform.platforms import eventually, merged
from tests.system.e2e.commands import pgherd
from tests.system.e2e.interruptions.cells import Cell
from tests.system.e2e.interruptions.cures import cures
from tests.system.e2e.interruptions.scene import Scene, new_scene
from tests.system.e2e.interruptions.verdicts import (
    CommitsDiscarded,
    FalseStatus,
    NotRestorable,
    TwoWriters,
    WritesDoNotReturn,
)
from tests.system.e2e.interruptions.writer import UNREACHABLE, Write, overlap, rows_in
from tests.system.random_user.ledger import ranges

STATUS_LAG = 45.0
"""Seconds for which the status may contradict the application. Patroni's lock alone lasts 20."""
CURE_AFTER = 60.0
"""Seconds without writes before the user follows the status, and between two cures."""
FAULT_LASTS = 20.0
"""Seconds for which the operation has to live with a fault that can end."""
STEADY_ROWS = 100
"""Writes have returned once one session has written this many rows."""
COPY = "acid-copy"


def judge(cell: Cell, cleanup: contextlib.ExitStack, *, release: str = "", production: bool = False) -> Scene:
    """Raise one of :mod:`.verdicts` if the cell breaks an invariant. ``cleanup`` ends the servers."""
    fields = merged(cell.operation.fields, cell.phase.fields(release))
    scene = new_scene(cleanup, fields, release=release, production=production)
    with _with_evidence(scene):
        _prepare(scene, cell)
        observer = Observer(scene)
        with contextlib.ExitStack() as fault:
            with cell.phase.hold(scene, lambda: cell.operation.begin(scene)):
                scene.note(f"in the phase {cell.phase.name}: {cell.fault.name}")
                fault.enter_context(cell.fault.inject(scene))
            end = time.time() + FAULT_LASTS
            observer.watch(lambda: time.time() > end, "the fault has lasted")
            if cell.fault.must_show:
                observer.wait_for_complaint()
        cell.operation.finish(scene)
        observer.watch(lambda: "standby" not in scene.writing().resource["spec"], "the writes are where they should be")
        observer.wait_for_writes()
        _reunite(scene)
        observer.watch(lambda: not scene.unfinished() and scene.writing().settled(), "the operation ends")
        scene.wait_sound()
        observer.wait_for_writes()
        _check_restore(scene)
        scene.note(f"passed: {len(scene.writer.writes)} commits, of which the fault destroyed {len(scene.destroyed)}")
    return scene


def _prepare(scene: Scene, cell: Cell) -> None:
    cell.operation.prepare(scene)
    scene.wait_sound()
    members = scene.cluster.patroni(scene.cluster.primary())["members"]
    (scene.synchronous,) = (one["name"] for one in members if one["role"] in CONFIRMING)
    scene.original = scene.cluster.resource["spec"]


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
        self._tried: list[tuple[str, ...]] = []
        self._checked_session = 0

    def watch(self, is_done: Callable[[], object], what: str) -> None:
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
                self._check_status(silence)
                if is_done():
                    return
                if min(silence, time.time() - max(begin, self._last_cure)) > CURE_AFTER:
                    self._cure()
            if time.time() - max(begin, self._last_cure) > PATIENCE:
                if silence > CURE_AFTER:
                    raise WritesDoNotReturn(f"no write for {silence:.0f} s; cures: {list(map(' '.join, self._tried))}")
                raise AssertionError(f"after {PATIENCE} s still not: {what}")
            time.sleep(1)

    def wait_for_writes(self) -> None:
        begin = time.time()

        def is_steady() -> bool:
            recent = self.scene.writer.since(begin)[-STEADY_ROWS:]
            return len(recent) == STEADY_ROWS and recent[0].session == recent[-1].session and self._check_rows()

        self.watch(is_steady, "writes return")

    def wait_for_complaint(self) -> None:
        deadline = time.time() + 2 * STATUS_LAG

        def complains() -> bool:
            if problems := [line for cluster in self.scene.clusters for line in _problems(cluster)]:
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
        """Run the first printed command that was not tried yet."""
        scene = self.scene
        volumes = {member: row for member, row in scene.newest.items() if member.startswith("acid-")}
        best = max(volumes, key=volumes.__getitem__, default=scene.synchronous)
        printed = "\n".join(_messages(scene))
        for words in cures(printed, {"MEMBER": best, "TIME": "latest", "NAME": scene.cluster.name}):
            if words not in self._tried:
                self._tried.append(words)
                self._last_cure = time.time()
                scene.agreed_since = min(scene.agreed_since, _agreement(scene, words))
                scene.start(*words)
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
    source, required = scene.writing(), _required(scene, scene.writer.writes.copy())
    try:
        preview = pgherd(scene.place, "restore", source.name, "--at", scene.restore_point(), "--as", COPY, "--dry-run")
        small = {"spec": {"numberOfInstances": 1, "enableConnectionPooler": False}}
        scene.place.api.call("POST", scene.place.resources, merged(yaml.safe_load(preview.stdout), small))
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
