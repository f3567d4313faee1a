"""Settings that the operator gives to running members through Patroni's dynamic configuration, and their answers.

The settings are in ``postgresql.pgherd``, which Patroni passes on unread. Changing them replaces no pod.
"""

from __future__ import annotations

import base64
import hashlib
import json
import zlib
from collections.abc import Mapping
from enum import StrEnum
from typing import Any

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
RETENTION = "retention"
"""The values of :data:`RETENTION_VARIABLES`, which replace the pod's own. An empty one means the default."""
OWN_VALUE = "own"
"""The value of a variable that the operator cannot read, so that the pod's own applies."""
RETAIN, RETAIN_IN_COPY = "BACKUP_NUM_TO_RETAIN", "COPY_BACKUP_NUM_TO_RETAIN"
EXPIRE_EARLIER = "PGARCHIVE_EXPIRE_EARLIER_VERSIONS"
RETENTION_VARIABLES = (RETAIN, RETAIN_IN_COPY, EXPIRE_EARLIER)
MANIFEST = "manifest"
"""What the members store in the archive, :func:`packed`: ``manifest``, and the paths of the ``withheld`` values."""

KNOWS_TAG = "settings"
"""Tag of a member whose image reads the section."""
LOADED_TAG = "loaded"
"""Tag with the :func:`settings_digest` of the dynamic configuration that the member has loaded."""
LIMITS_TAG = "replayed_limits"
"""Tag of a replica that waits for a restart: the value of each of these :data:`LIMITS` that its data demands."""
LIMITS = {
    "max_connections": "max_connections setting",
    "max_locks_per_transaction": "max_locks_per_xact setting",
    "max_prepared_transactions": "max_prepared_xacts setting",
    "max_wal_senders": "max_wal_senders setting",
    "max_worker_processes": "max_worker_processes setting",
}
"""The parameters that a hot standby cannot have lower than its primary, with their names in ``pg_controldata``."""
STOP_TAG = "replayStop"
"""Tag with ``time``, the value of :data:`STOP_AT`, and ``state``. ``replayed`` says what made it too late.

``dropped`` names the databases whose files are gone, although the replay has stopped before that commit.
"""


def settings_digest(dynamic: Mapping[str, object]) -> str:
    """Return a digest of the section ``postgresql``, which has the parameters, the access rules and these settings.

    It omits :data:`MANIFEST`, which follows each edit and has no effect that a user could wait for.
    """
    postgresql = dynamic.get("postgresql")
    if isinstance(postgresql, Mapping) and isinstance(own := postgresql.get(SECTION, {}), Mapping):
        postgresql = {**postgresql, SECTION: {key: value for key, value in own.items() if key != MANIFEST}}
    return hashlib.sha256(repr(_comparable(postgresql)).encode()).hexdigest()[:12]


def _comparable(value: object) -> object:
    """Patroni compares values as text, so it does not load a change from 100 to "100"."""
    if not isinstance(value, Mapping):
        return str(value)
    return [(str(key), _comparable(value[key])) for key in sorted(value, key=str)]


class StopState(StrEnum):
    REPLAYING = "replaying"
    STOPPED = "stopped"
    TOO_LATE = "too late"


def packed(document: Mapping[str, Any]) -> str:
    """Return a document as one short string. Patroni would merge a mapping into the previous one."""
    return base64.b64encode(zlib.compress(json.dumps(document).encode())).decode()


def unpacked(setting: object) -> dict[str, Any] | None:
    """Reverse :func:`packed`. Return None for any other value."""
    try:
        return dict(json.loads(zlib.decompress(base64.b64decode(str(setting)))))
    except (ValueError, TypeError, zlib.error):
        return None
