"""Takes a pair of clusters through a hibernation, a scale to zero, a promotion and a wake, in the order of a seed.

The user wants the standby to take over. After the four steps, they do only what the status and the manual say, and
never force. The application writes to every member of both clusters that lets it.
"""

from __future__ import annotations

import contextlib
import itertools
import random
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from pgjobs.keys import SOURCE_IS_GONE
from tests.support.host.polling import PATIENCE
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.commands import pgherd
from tests.system.e2e.interruptions.scene import Scene
from tests.system.e2e.interruptions.verdicts import CommitsDiscarded, TwoWriters, WritesDoNotReturn
from tests.system.e2e.interruptions.writer import OWNER, UNREACHABLE, Writer, overlap, rows_in
from tests.system.random_user.ledger import ranges

SOURCE, STANDBY = "acid-east", "acid-west"
MEMBERS = 2
HIBERNATE, ZERO, PROMOTE, WAKE = "hibernate", "zero", "promote", "wake"
UNTIL_EFFECT = 90.0
"""Seconds that a patient user waits for a step. Some have no effect, such as a promotion beside a running source."""
READS_STATUS_EVERY = 15.0


class Step(NamedTuple):
    """The next step follows when this one has taken effect, or after ``patience`` seconds."""

    action: str
    cluster: str
    patience: float

    def __str__(self) -> str:
        return f"{self.action} {self.cluster} ({self.patience:.0f} s)"


def order_of(seed: int) -> list[Step]:
    """Return the steps. Six consecutive seeds give all orders of the two stops and the promotion.

    At least one stop is the source's. The wake starts the cluster of either stop, at some time after that stop.
    """
    chance = random.Random(seed)
    actions = list(list(itertools.permutations((HIBERNATE, ZERO, PROMOTE)))[seed % 6])
    hibernated, emptied = chance.choice(((SOURCE, STANDBY), (STANDBY, SOURCE), (SOURCE, SOURCE)))
    clusters = {HIBERNATE: hibernated, ZERO: emptied, PROMOTE: STANDBY}
    undone = chance.choice((HIBERNATE, ZERO))
    clusters[WAKE] = clusters[undone]
    actions.insert(chance.randint(actions.index(undone) + 1, len(actions)), WAKE)
    return [Step(one, clusters[one], chance.choice((0, chance.uniform(1, 20), UNTIL_EFFECT))) for one in actions]


def judge(place: Platform, steps: list[Step]) -> None:
    """Raise one of the interruption judge's verdicts unless the standby ends as the only writer, with every row."""
    with contextlib.ExitStack() as cleanup:
        user = User(_new_pair(place, cleanup))
        try:
            for step in steps:
                user.take(step)
            user.finish_takeover()
            user.start_source()
            user.check_rows()
        except AssertionError as failure:
            failure.add_note("\n".join(user.evidence()))
            raise


def _new_pair(place: Platform, cleanup: contextlib.ExitStack) -> Scene:
    source, standby = clusters = [Cluster(place.api, name) for name in (SOURCE, STANDBY)]
    spec = {"users": {OWNER["user"]: []}, "databases": {OWNER["database"]: OWNER["user"]}}
    place.api.call("POST", place.resources, plain(SOURCE, **spec))
    source.wait_settled(members=MEMBERS)
    place.api.call("POST", place.resources, plain(STANDBY, **spec, standby={"standby_host": SOURCE}))
    standby.wait_settled(members=MEMBERS)
    eventually(lambda: standby.condition("Replicating").get("status") == "True", "the standby streams")
    scene = Scene(place, clusters, Writer(clusters), lambda: iter(()), cleanup)
    cleanup.enter_context(scene.writer.running())
    scene.writer.progress(20)
    return scene


class User:
    """Runs the commands, and looks for a second writer whenever it waits."""

    def __init__(self, scene: Scene) -> None:
        self._scene = scene
        self._source, self._standby = scene.clusters
        self._clusters = {cluster.name: cluster for cluster in scene.clusters}
        self._seen: dict[str, str] = {}

    def take(self, step: Step) -> None:
        self._scene.note(f"step: {step}")
        cluster = self._clusters[step.cluster]
        if step.action == WAKE:
            self._start(cluster)
            self._watch(lambda: _is_ready(cluster) or _is_replaced(cluster), step.patience)
        elif step.action == PROMOTE:
            self._run(cluster, "promote")
            self._watch(lambda: self._writes(cluster), step.patience)
        else:
            self._run(cluster, *(("hibernate",) if step.action == HIBERNATE else ("scale", "0")))
            spec = cluster.resource["spec"]
            assert spec.get("hibernated") if step.action == HIBERNATE else not spec["numberOfInstances"], "no stop"
            self._watch(lambda: not cluster.pods(), step.patience)

    def finish_takeover(self) -> None:
        """Start the standby, request its promotion, and remove each obstacle that its status names."""
        self._start(self._standby)
        deadline = time.monotonic() + 2 * PATIENCE
        while not self._watch(lambda: self._writes(self._standby), READS_STATUS_EVERY):
            if time.monotonic() > deadline:
                raise WritesDoNotReturn(f"{STANDBY} does not take over")
            obstacle = self._standby.condition("Progressing").get("message", "")
            if "standby" in self._standby.resource["spec"]:
                self._run(self._standby, "promote")
            elif any(f"To fix: pgherd {verb} {SOURCE}" in obstacle for verb in ("wake", "scale", "set")):
                self._start(self._source)
            elif "make it a standby" in obstacle and "standby" not in self._source.resource["spec"]:
                self._run(self._source, "demote", "--follow", STANDBY)
            elif "If it is gone, run pgherd promote" in obstacle and not self._source.pods():
                self._run(self._standby, "promote")

    def start_source(self) -> None:
        """The source must follow the new writer, or stay stopped and say why."""
        source = self._source
        self._start(source)

        def is_decided() -> bool:
            if not source.pods():
                return _is_replaced(source)
            return source.settled() and source.condition("Replicating").get("status") == "True"

        assert self._watch(is_decided, PATIENCE), f"{SOURCE} neither follows {STANDBY} nor says why it is stopped"
        assert self._watch(self._standby.healthy, PATIENCE), f"{STANDBY} does not become healthy"

    def check_rows(self) -> None:
        assert self._watch(lambda: self._writes(self._standby), PATIENCE), f"{STANDBY} no longer accepts writes"
        writes = self._scene.writer.writes.copy()
        if lost := {write.row for write in writes} - eventually(lambda: rows_in(self._standby), "the rows are read"):
            raise CommitsDiscarded(f"{STANDBY} accepts writes without the rows {ranges(lost)}")
        writers = " > ".join(member for member, _ in itertools.groupby(write.member for write in writes))
        self._scene.note(f"passed: {len(writes)} commits by {writers}")

    def evidence(self) -> Iterator[str]:
        scene = self._scene
        yield from scene.diary
        yield from (pgherd(scene.place, "status", name).stdout for name in self._clusters)
        for one in scene.commands:
            yield f"$ {' '.join(one.command[len(scene.place.program) :])}\n{one.log.read_text()}"

    def _start(self, cluster: Cluster) -> None:
        """Take back each stop that the manifest has."""
        if cluster.resource["spec"].get("hibernated"):
            self._run(cluster, "wake")
        if not cluster.resource["spec"]["numberOfInstances"]:
            self._run(cluster, "scale", str(MEMBERS))

    def _run(self, cluster: Cluster, verb: str, *words: str) -> None:
        """Return once the command has edited the manifest, or has ended. It may be refused, or wait for its effect."""

        def edits() -> object:
            metadata = cluster.resource["metadata"]
            return metadata["generation"], metadata.get("annotations", {}).get(SOURCE_IS_GONE)

        before = edits()
        self._scene.start(verb, cluster.name, *words)
        command = self._scene.commands[-1]
        assert self._watch(lambda: command.ended() or edits() != before, PATIENCE), f"pgherd {verb} does nothing"

    def _writes(self, cluster: Cluster) -> bool:
        return any(write.member.startswith(cluster.name) for write in self._scene.writer.since(time.time() - 2))

    def _watch(self, is_done: Callable[[], object], seconds: float) -> bool:
        """Return True as soon as ``is_done``, or False after this time."""
        deadline = time.monotonic() + seconds
        while True:
            if both := overlap(self._scene.writer.writes.copy()):
                raise TwoWriters(f"{both[0].member} and {both[1].member} acknowledged writes at the same time")
            with contextlib.suppress(*UNREACHABLE):
                self._note_changes()
                if is_done():
                    return True
            if time.monotonic() >= deadline:
                return False
            time.sleep(0.5)

    def _note_changes(self) -> None:
        for name, cluster in self._clusters.items():
            state = f"{len(cluster.pods())} pods, {'writes' if self._writes(cluster) else 'no writes'}"
            if self._seen.get(name) != (line := f"{name} ({state}): {_status(cluster)}"):
                self._seen[name] = line
                self._scene.note(line)


def _is_ready(cluster: Cluster) -> bool:
    return cluster.condition("Ready").get("status") == "True"


def _is_replaced(cluster: Cluster) -> bool:
    return f"{STANDBY} was promoted" in cluster.condition("Progressing").get("message", "")


def _status(cluster: Cluster) -> str:
    return " | ".join(cluster.condition(kind).get("message", "") for kind in ("Ready", "Progressing"))
