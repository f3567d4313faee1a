"""``pgherd wait`` and ``--wait``: wait until the changes of clusters are in effect, or cannot take effect."""

from __future__ import annotations

import textwrap
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.selection import ClusterSelection
from pgherd.client.objects import Object
from pgherd.client.session import ReadingSession
from pgherd.client.views.rollouts import ConfigurationVersions, Rollout, RolloutState, confirmed, rollout_of
from pgherd.client.waiting import attempts
from pgherd.errors import Overloaded, PgherdError, TimedOut, Unreachable

PAUSE = 0.5
PATIENCE = 5.0
"""Seconds for which an obstacle must last. A cure outside the manifest, such as a new Secret, needs one more pass."""
PROGRESS_WIDTH = 200


@dataclass(frozen=True)
class WaitOptions:
    """``timeout`` is in seconds. With 0, the clusters are read once. ``patch`` must stay in their manifests.

    ``patches`` has instead one for each cluster, by NAMESPACE/NAME.
    """

    timeout: float
    form: Format = Format.TABLE
    patch: Object | None = None
    patches: Mapping[str, Object] = field(default_factory=dict)

    def patch_for(self, cluster: Object) -> Object | None:
        return self.patches.get("{namespace}/{name}".format_map(cluster["metadata"]), self.patch)


async def wait(invocation: Invocation, selection: ClusterSelection, options: WaitOptions) -> list[Rollout]:
    """Wait, print the result, and return it. Raises like :func:`require_done`."""
    rollouts = await follow(invocation, selection, options)
    output.result(rollouts, options.form)
    require_done(rollouts, options)
    return rollouts


async def follow(invocation: Invocation, selection: ClusterSelection, options: WaitOptions) -> list[Rollout]:
    """Return the states at the end of the wait, whatever they are. Tells the user which clusters are rolled out."""
    async with invocation.reading() as session:
        rollouts = await _follow(session, selection, options)
    for done in (one for one in rollouts if one.state is RolloutState.DONE and not options.form.for_programs):
        output.say(f"{done.subject} is rolled out")
    return rollouts


def require_done(rollouts: Sequence[Rollout], options: WaitOptions) -> None:
    """Raises PgherdError for a failure, and TimedOut if the clusters may still succeed."""
    if failed := [one for one in rollouts if one.needs_user]:
        raise PgherdError(_describe(failed))
    if unfinished := [one for one in rollouts if one.state is not RolloutState.DONE]:
        raise TimedOut(f"not rolled out after {options.timeout:g} s; the operator continues\n{_describe(unfinished)}")


async def _follow(session: ReadingSession, selection: ClusterSelection, options: WaitOptions) -> list[Rollout]:
    """Read the clusters until all are done, one has needed the user for :data:`PATIENCE`, or the time is over."""
    rollouts: list[Rollout] = []
    failing_since: dict[str, float] = {}
    outage: PgherdError | None = None
    configurations = ConfigurationVersions(session)
    async for _ in attempts(options.timeout, PAUSE):
        try:
            latest = await _read(session, selection, options, configurations)
        except (Unreachable, Overloaded) as error:
            if not rollouts:
                raise
            outage = error
            continue
        earlier, now, outage = set(rollouts), time.monotonic(), None
        rollouts = latest
        failing_since = {one.subject: failing_since.get(one.subject, now) for one in rollouts if one.needs_user}
        is_done = all(one.state is RolloutState.DONE for one in rollouts)
        if is_done or any(now - since >= PATIENCE for since in failing_since.values()):
            break
        for one in rollouts:
            if one.state is RolloutState.IN_PROGRESS and one not in earlier:
                output.note(f"  {one.subject}: {textwrap.shorten(one.message, PROGRESS_WIDTH, placeholder=' …')}")
    if outage is not None:
        raise outage
    return rollouts


async def _read(
    session: ReadingSession, selection: ClusterSelection, options: WaitOptions, configurations: ConfigurationVersions
) -> list[Rollout]:
    """Read the pods only when all statuses are done, so that a long wait for many clusters stays cheap."""
    clusters = await selection.require(session)
    versions = await configurations.read(clusters)
    rollouts = [rollout_of(cluster, options.patch_for(cluster), versions) for cluster in clusters]
    if any(one.state is not RolloutState.DONE for one in rollouts):
        return rollouts
    return [await confirmed(session, *pair) for pair in zip(clusters, rollouts, strict=True)]


def _describe(rollouts: Sequence[Rollout]) -> str:
    return "\n".join(f"{one.subject}: {one.message}" for one in rollouts)
