"""Reports the work that has failed in the background of a new primary, with the command that repeats it."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.errors import Fault
from pgherd.facts.observed import Observed
from pgjobs.keys import CLOSED_GATE, MISORDERED_INDEXES, MISSING_STATISTICS, OUTDATED_EXTENSIONS, UNCHECKED_INDEXES

LISTED = 3
REPAIR = "/scripts/repair_indexes.sh"
UPDATE = "/scripts/update_extensions.sh"
CLOSED = "clients are rejected until the unique indexes are known to have this image's sort order"
WAIT = "remove any cause, and wait. To admit clients now, at the risk of duplicate keys,"


def closed_gate(observed: Observed) -> Fault | None:
    return failed_work(observed, CLOSED_GATE, CLOSED, f"{REPAIR} --open", WAIT)


def misordered_indexes(observed: Observed) -> Fault | None:
    if closed := closed_gate(observed):
        return closed
    return failed_work(observed, MISORDERED_INDEXES, "indexes are out of order, so queries miss rows", REPAIR)


def upkeep_warnings(observed: Observed) -> Iterator[FieldWarning]:
    if fault := failed_work(observed, UNCHECKED_INDEXES, "indexes may be out of order", REPAIR):
        yield FieldWarning("IndexesUnchecked", fault)
    if fault := failed_work(observed, MISSING_STATISTICS, "statistics are incomplete", "/scripts/analyze.sh"):
        yield FieldWarning("StatisticsIncomplete", fault)
    if fault := failed_work(observed, OUTDATED_EXTENSIONS, "extensions were not updated after the upgrade", UPDATE):
        yield FieldWarning("ExtensionsOutdated", fault)


def failed_work(
    observed: Observed, annotation: str, subject: str, command: str, first: str = "remove the cause, then"
) -> Fault | None:
    """Describe the problems in an annotation of the leader; None if it has none."""
    leader = observed.leader
    if leader is None or annotation not in leader.annotations:
        return None
    try:
        by_database = msgspec.json.decode(leader.annotations[annotation], type=dict[str, list[str]])
        problems = [f"database {name}: {problem}" for name, several in by_database.items() for problem in several]
    except msgspec.MsgspecError:
        problems = [f"the details in the annotation {annotation} cannot be read"]
    more = "; the pod's log has more" if len(problems) > LISTED else ""
    fix = f"{first} run kubectl -n {observed.key.namespace} exec {leader.name} -c postgres -- {command}"
    return Fault(subject, "; ".join(problems[:LISTED]) + more, fix)
