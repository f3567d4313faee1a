"""Settings that the operator gives to running members through Patroni's dynamic configuration, and their answers.

The settings are in ``postgresql.pgherd``, which Patroni passes on unread. Changing them replaces no pod.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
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
LOADED_TAG = "loaded"
"""Tag with the :func:`settings_digest` of the dynamic configuration that the member has loaded."""
STOP_TAG = "replayStop"
"""Tag with ``time``, the value of :data:`STOP_AT`, and ``state``. ``replayed`` says what made it too late.

``dropped`` names the databases whose files are gone, although the replay has stopped before that commit.
"""


def settings_digest(dynamic: Mapping[str, object]) -> str:
    """Return a digest of the section ``postgresql``, which has the parameters, the access rules and these settings."""
    return hashlib.sha256(repr(_comparable(dynamic.get("postgresql"))).encode()).hexdigest()[:12]


def _comparable(value: object) -> object:
    """Patroni compares values as text, so it does not load a change from 100 to "100"."""
    if not isinstance(value, Mapping):
        return str(value)
    return [(str(key), _comparable(value[key])) for key in sorted(value, key=str)]


class StopState(StrEnum):
    REPLAYING = "replaying"
    STOPPED = "stopped"
    TOO_LATE = "too late"
