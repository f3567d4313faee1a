"""Describes a cluster whose new data has no leader, while replicas still have the data from before the switch.

Invariant: only the user returns to that data, because it lacks the commits since the switch. The status recommends it
only if the archive is not known to have a backup of the new data. Without one, the new data's WAL cannot be replayed.
"""

from __future__ import annotations

from pgherd.facts.election import all_are_empty
from pgherd.facts.observed import Observed
from pgherd.facts.reports.upgrades import previous_data
from pgherd.fields.operation_stages import StageName


def describe_stranded(observed: Observed) -> str:
    """Return the situation and its cure; empty if a member runs, or none has waited for longer than a switch takes."""
    if not (backups := _backups(observed)):
        return ""
    waiting = f"the data of {', '.join(backups)} is from before the last restore, upgrade or rollback"
    others = " or ".join(one.name for one in observed.instances if one.name not in backups) or "another member"
    if "exists" in backups.values():
        return (
            f"{waiting}. The cluster waits for {others} to start on the current data. "
            "If that volume is lost, the member restores the data from the archive into a new one"
        )
    back = f"pgherd restore {observed.key.name} --back"
    fix = f"To fix: start that member on the volume that it had, or give up those writes with {back}"
    if "missing" in backups.values():
        return f"{waiting}. Only {others} can have the writes since then, because they have no base backup. {fix}"
    return f"{waiting}. The archive does not answer, so only {others} can supply the writes since then. {fix}"


def lacks_backup(observed: Observed) -> bool:
    """True if the new data has no leader, and the archive is known to have no backup of it."""
    return set(_backups(observed).values()) == {"missing"}


def _backups(observed: Observed) -> dict[str, str]:
    """Return what each waiting member has found in the archive; nothing while a member runs."""
    if any(instance.is_healthy for instance in observed.instances):
        return {}
    reports = ((instance.name, previous_data(instance)) for instance in observed.instances)
    return {name: previous.backup for name, previous in reports if previous is not None and previous.backup}


def describe_emptiness(observed: Observed) -> str:
    """Return the cure for a cluster in which no member has any data; otherwise empty."""
    if not all_are_empty(observed) or any(map(previous_data, observed.instances)):
        return ""
    name = observed.key.name
    return (
        "no member has data. They restore the archive if it has a backup of the latest data. To fix it otherwise: "
        f"choose a time from pgherd backups {name}, and pgherd restore {name} --at TIME restores it into a new cluster"
    )


def describe_switch(observed: Observed) -> str:
    """Return what an upgrade, a restore or a rollback waits for in its switch, with the way out; otherwise empty."""
    running = (one for one in observed.operations or () if one.is_running and one.kind.replaces_data)
    switch = next((one for one in running if one.stage is StageName.SWITCHING), None)
    return f"PostgresOperation {switch.metadata.name}: {switch.status.message}" if switch is not None else ""
