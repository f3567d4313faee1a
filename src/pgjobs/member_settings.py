"""Settings that the operator gives to running members through Patroni's dynamic configuration, and their answers.

The settings are in ``postgresql.pgherd``, which Patroni passes on unread. Changing them replaces no pod.
"""

from __future__ import annotations

from enum import StrEnum

SECTION = "pgherd"
ZONES = "zones"
"""Member → zone. Synchronous standbys are chosen outside the primary's zone."""
SYNCHRONOUS_TIMEOUT = "synchronous_timeout"
"""Seconds after which commits no longer wait for a standby that confirms nothing."""
CERTIFICATE_ROLES = "certificate_roles"
"""Roles that log in only with a client certificate."""
ACCESS_RULES = "access_rules"
"""A :class:`pgjobs.access_rules.Replacement`."""
STOP_AT = "stop_at"
"""Time in ISO 8601 before which a standby leader stops its replay."""
KEPT_DEFAULTS = "kept_defaults"
"""The earlier defaults that the cluster keeps. Each backup has a copy, which the report of a recovery repeats."""

KNOWS_TAG = "settings"
"""Tag of a member whose image reads the section."""
STOP_TAG = "replayStop"
"""Tag with ``time``, the value of :data:`STOP_AT`, and ``state``. ``replayed`` says what made it too late.

``dropped`` names the databases whose files are gone, although the replay has stopped before that commit.
"""


class StopState(StrEnum):
    REPLAYING = "replaying"
    STOPPED = "stopped"
    TOO_LATE = "too late"
