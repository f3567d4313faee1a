"""Finds that a standby and its source follow each other, so that neither accepts writes."""

from __future__ import annotations

from pgherd.desired.patroni.standby_section import SECTION
from pgherd.facts.observed import Observed
from pgherd.facts.source import SourceServer
from pgjobs.writer import ZERO, Record, record_in


def why_no_writer(observed: Observed) -> str:
    """Describe the incomplete switch and its cure; empty if there is none."""
    record = record_in(observed.dynamic)
    if not observed.dynamic.get(SECTION) or record is None or not _is_followed_by_source(observed, record):
        return ""
    own, partner = observed.key.name, observed.partner
    problem = f"neither this cluster nor its source {observed.source_cluster.name}".strip() + " accepts writes"
    if record.asks:
        return f"{problem} until this cluster is promoted. The condition Progressing says what that waits for"
    if partner is not None and partner.asks:
        return f"{problem} until the source is promoted. If this lasts, see pgherd status {partner.key.name}"
    source = f"run pgherd promote {partner.key.name}" if partner is not None else "remove the source's spec.standby"
    itself = f"run pgherd promote {own}"
    finish, undo = (source, itself) if record.claims or record.watches else (itself, source)
    return f"{problem}, because both have spec.standby. To fix: {finish} to complete the switch, or {undo} to undo it"


def _is_followed_by_source(observed: Observed, record: Record) -> bool:
    """The source's own answer is the newest evidence. It is asked only while the right to write can move."""
    source, partner = observed.source, observed.partner
    if isinstance(source, SourceServer) and (source.accepts_writes or source.follows):
        return not source.accepts_writes
    if partner is not None and partner.is_known and partner.key == observed.source_cluster.key:
        return partner.follows
    # A forced demotion leaves no end, and its source may write.
    is_own = observed.resource is not None and record.cluster == observed.resource.metadata.uid
    return is_own and (record.claims or (record.watches and isinstance(source, SourceServer))) and record.end != ZERO
