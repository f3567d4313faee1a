"""``set``, ``hibernate`` and ``wake`` with ``-l``: changes clusters group by group, and stops at the first failure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.cli import output
from pgherd.cli.changes.awaiting import await_changes, record
from pgherd.cli.changes.set_fields import ChangeOptions, change_one
from pgherd.cli.invocation import Invocation
from pgherd.cli.selection import ClusterSelection, rollout_groups
from pgherd.client.results.changes import ObjectChange, Outcome


async def change(
    invocation: Invocation, selection: ClusterSelection, patch: Mapping[str, Any], options: ChangeOptions
) -> None:
    """Send the patch to each group, and wait until it is rolled out there. The timeout applies to each group."""
    async with invocation.session() as session:
        groups = rollout_groups(await selection.require(session))
        unchanged = [key for group in groups for key in group]
        with output.results(options.form, as_array=True) as results:
            for key in unchanged:
                record(results, ObjectChange(*key, Outcome.SKIPPED, dry_run=options.dry_run))
            try:
                for group in groups:
                    changes = []
                    for key in group:
                        with output.about_cluster(*key):
                            place = session.in_namespace(key.namespace)
                            changes.append(await change_one(place, key.name, patch, options, results))
                        unchanged.remove(key)
                    await await_changes(invocation, changes, options.timeout, results)
            finally:
                if unchanged:
                    output.note(f"not changed: {', '.join(map(str, unchanged))}", style="yellow")
