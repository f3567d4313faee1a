"""``pgherd set -l``: changes the selected clusters group by group, and stops at the first that fails."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import groupby
from typing import Any

from pgherd.cli import output
from pgherd.cli.changes.set_fields import ChangeOptions, change_one
from pgherd.cli.changes.wait import WaitOptions, wait
from pgherd.cli.invocation import Invocation
from pgherd.cli.selection import ClusterSelection
from pgherd.client.objects import Object
from pgherd.facts.key import Key
from pgherd.fields.rollout_groups import RolloutPlace, rollout_place


async def change(
    invocation: Invocation, selection: ClusterSelection, patch: Mapping[str, Any], options: ChangeOptions, timeout: int
) -> None:
    """Send the patch to each group, and wait until it is rolled out there. ``timeout`` applies to each group."""
    async with invocation.session() as session:
        clusters = sorted(await selection.require(session), key=_place)
        unchanged = [_key(cluster) for cluster in clusters]
        try:
            for _, members in groupby(clusters, _place):
                group = [_key(cluster) for cluster in members]
                for key in group:
                    await change_one(session.in_namespace(key.namespace), key.name, patch, options)
                    unchanged.remove(key)
                if not options.dry_run:
                    names = [str(key) for key in group]
                    await wait(invocation, ClusterSelection(names), WaitOptions(timeout, patch=patch))
        finally:
            if unchanged:
                output.note(f"not changed: {', '.join(map(str, unchanged))}", style="yellow")


def _place(cluster: Object) -> RolloutPlace:
    return rollout_place(cluster["metadata"].get("labels"))


def _key(cluster: Object) -> Key:
    return Key(cluster["metadata"]["namespace"], cluster["metadata"]["name"])
