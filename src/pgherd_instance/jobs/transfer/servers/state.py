"""Every fact that a transfer stores in a database: its type, which side has it, and when.

The keys and their texts are a published format. A running transfer must survive an update, so they never change.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from pgherd_instance.jobs.transfer.decision import DatabaseState, Decision
from pgherd_instance.jobs.transfer.servers.state_keys import FLAG, NUMBER, TEXT, Codec, Key, Prefix, State, as_json
from pgherd_instance.replication.event_triggers import Trigger
from pgherd_instance.replication.properties import Kind


class Proof(NamedTuple):
    """Evidence that a table was equal. It is valid while the target has this timeline, and the source this file."""

    timeline: str
    file: str


class LiftedConstraint(msgspec.Struct, frozen=True):
    """The statements for a dropped constraint. ``owner`` is the OID of its table or domain.

    ``validate`` is empty if the constraint was NOT VALID.
    """

    owner: int
    drop: str
    add: str
    validate: str


class Refusal(msgspec.Struct, frozen=True, kw_only=True):
    """An object that the target has refused.

    ``key`` and ``checksum`` are those of a definition. The refusal of a view's query or refresh has no checksum.

    ``cause`` is the key of the refused definition that this one needs, if any. ``is_partial`` means that the object
    exists, but without its owner, a privilege or a comment. ``is_essential`` means that rows cannot arrive without it.
    ``is_unvalidated`` means that rows violate a constraint, and that the switch adds it as NOT VALID.
    """

    key: str
    message: str
    fix: str
    checksum: str = ""
    sqlstate: str = ""
    cause: str = ""
    consequence: str = "It does not exist after the switch"
    is_partial: bool = False
    is_essential: bool = False
    is_unvalidated: bool = False


class Pause(msgspec.Struct, frozen=True, kw_only=True):
    """The time without writes in one attempt to reach the decision ``move``.

    While it lasts, the time from ``since`` adds to ``seconds``. That is a Unix time by the clock of the storing server.
    """

    move: Decision
    seconds: float = 0.0
    since: float | None = None


DECISION = Codec[Decision](Decision, str)
PROOF = Codec[Proof | None](
    lambda text: Proof(*text.split(" ", 1)) if text else None, lambda proof: " ".join(proof or ())
)
STALE = "stale"
"""Replaces the checksum of a definition that must be removed from the target."""
REHEARSAL_BEGUN = "begun"
REHEARSAL_OUTDATED = "outdated"


class TransferState(State):
    """The state of one database. The *publisher* is the source until the switch, and the target afterwards."""

    # On both sides. :mod:`decision` explains the first three.
    decision = Key("stage", DECISION)
    """The latest decision. The side that takes over stores it first."""
    settled = Key("settled", DECISION)
    """The decision that this database has followed completely. The side that takes over stores it last."""
    fence_token = Key("closed", TEXT)
    """A random text while the fence is closed. It is committed together with the fence."""
    has_stale_sessions = Key("stale sessions", FLAG)
    """True after the fence has opened, until the read-only sessions are disconnected."""
    pauses = Key("pauses", as_json(list[Pause]))
    """The attempts to move the writes (:mod:`pauses`). The record of the side that takes writes counts."""

    # At the publisher.
    subscriber_id = Key("subscriber", NUMBER)
    """The other server's system identifier, which names the slots of its table copies. Stored before any slot."""
    exceeded_limit = Key("exceeded", NUMBER)
    """The limit of retained WAL, in bytes, for which the main slot was dropped."""
    copy_exceeded_limit = Key("copy exceeded", NUMBER)
    """The limit for which the slot of one table's copy was dropped."""

    # At the source.
    restart_reason = Key("again", TEXT)
    """The reason why the copy was last dropped and started again."""

    # At the target, from its first commit.
    source_name = Key("source", TEXT)
    """The database's name at the source. Only a target has it."""
    method = Key("method", TEXT)
    """The method with which the copy began."""
    was_created = Key("created", FLAG)
    """True if the transfer has created the database."""
    timeline = Key("timeline", TEXT)
    """The timeline that was last seen. Another one means a failover."""

    # At the target, while the definitions are copied.
    definitions = Prefix("definition:", TEXT)
    """The checksum of each created definition, or :data:`STALE`."""
    deferred = Prefix("deferred:", FLAG)
    """The foreign keys that the switch creates."""
    refusals = Prefix("refused:", as_json(Refusal))
    """The definitions, queries and refreshes that the target has refused."""
    present_before_change = Key("present before the change", as_json(list[str]))
    """While changed objects are removed: the keys of all definitions that existed before."""
    placeholders = Prefix("sink:", as_json(tuple[str, str]))
    """While changed objects are removed: the schema and name of each table that stands in for a renamed one."""
    suspended_triggers = Key("suspended event triggers", as_json(list[Trigger]))
    """The user's event triggers, while they are disabled."""
    property_ledger = Key("properties", TEXT)
    """The previous properties of the database, in the format of :mod:`properties.ledger`."""

    # At the side that receives rows (:mod:`schema.remedies`, :mod:`rows.compare`).
    lifted_constraints = Prefix("lifted:", as_json(LiftedConstraint))
    """The constraints that are dropped while rows arrive."""
    weakened_constraints = Prefix("weakened:", TEXT)
    """The constraints that have become NOT VALID, each with the statements that repeat this elsewhere."""
    pinned_functions = Prefix("pinned:", TEXT)
    """The functions that were given a search_path, each with its statement."""
    proofs = Prefix("equal:", PROOF)
    """The result of each table's last comparison. None means that it differs."""

    # At the target, while the rows are copied.
    max_rate = Key("rate", NUMBER)
    """The limit in bytes per second. A trigger reads it."""
    is_analyzed = Key("analyzed", FLAG)
    """True if ANALYZE has run since the last copy of a table."""
    has_failed_over = Key("failed over", FLAG)
    """True after a failover, until all tables are equal again."""
    is_discarded = Key("discarded", FLAG)
    """True if the copy is being dropped, and must not be continued."""
    rehearsal = Key("rehearsed", TEXT)
    """A digest of what was rehearsed, :data:`REHEARSAL_BEGUN` or :data:`REHEARSAL_OUTDATED`."""
    rehearsal_notes = Key("notes of the rehearsal", TEXT)
    """The text that the rehearsal adds to each report."""

    # At the target, before the switch is decided. The colon keeps this large value apart from the others.
    unfenced_at_switch = Key("unfenced:at the switch", as_json(list[tuple[str, str]]))
    """The checksum of each object of the source that no trigger guards. Earlier releases stored none."""

    # At the target, before the return is decided. The source's state is the first that the cleanup drops.
    unfenced_at_return = Key("unfenced target:at the return", as_json(list[tuple[str, str]]))
    """The same checksums of the target's objects."""

    # At the target, for the way back. All but the last are stored before the switch is decided.
    has_way_back = Key("way back", FLAG)
    """True if the target may have a publication for the source."""
    definitions_at_switch = Key("definitions", TEXT)
    """The checksum of all definitions."""
    views_at_switch = Prefix("view:", TEXT)
    """A fingerprint of each materialized view's content."""
    differed_at_switch = Key("differed at the switch", as_json(list[tuple[str, Kind, str, str]]))
    """In the first database: each property that differed, as database, kind, role and name."""
    no_way_back = Key("no way back", TEXT)
    """The reason why the way back has ended."""

    def for_decision(self) -> DatabaseState:
        """Read the facts that decide which side accepts writes."""
        if self.holder.find_storage() is None:
            return DatabaseState()
        return DatabaseState(
            has_state=True,
            decision=self.decision.get(),
            settled=self.settled.get(),
            is_closed=self.fence_token.is_set(),
        )
