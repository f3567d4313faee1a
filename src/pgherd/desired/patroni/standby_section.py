"""Patroni's section ``standby_cluster``: what the cluster follows (spec lifecycle 7.4).

A new cluster takes it from the pod environment. Later changes are patched in by this module.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from pgherd.api.manifest.clone import Standby
from pgherd.desired.context import Context

SECTION, SLOT, DELAY = "standby_cluster", "primary_slot_name", "recovery_min_apply_delay"
_OUR_DELAY = "delayed_by_manifest"
_FROM_ARCHIVE, _FROM_SOURCE = "bootstrap_standby_with_wale", "basebackup_fast_xlog"
# The variable is empty in a container. Pods that run as local processes each have their own root directory.
_RESTORE = (
    'envdir "$PGHERD_POD_ROOT/run/etc/wal-e.d/env-standby" "$PGHERD_POD_ROOT/scripts/restore_command.sh" "%f" "%p"'
)
WITHOUT_SOURCE = {"restore_command": "false", "create_replica_methods": [_FROM_SOURCE]}
"""The section of a cluster that accepts no writes and follows nothing. Patroni needs a host or this command."""


def standby_change(ctx: Context, effective: Mapping[str, Any], dropped: Collection[str]) -> dict[str, Any]:
    """The part of a patch for this section; empty when nothing differs.

    Without ``spec.standby`` the section is removed when an earlier manifest had it (``dropped``).
    """
    standby, present = ctx.postgresql.spec.standby, effective.get(SECTION)
    present = present if isinstance(present, Mapping) else {}
    if standby is None:
        return {SECTION: None} if SECTION in dropped and present else {}
    desired = {**_source(ctx, standby, present), **_archive(standby, present), **_delay(standby, present)}
    change = {key: value for key, value in desired.items() if not _same(present.get(key), value)}
    return {SECTION: change} if change else {}


def _source(ctx: Context, standby: Standby, present: Mapping[str, Any]) -> dict[str, Any]:
    """Return the source settings. They use the Service's address, which works even if pods have no DNS."""
    host = standby.standby_host or None
    known = (host, ctx.source_address)
    return {
        "host": present["host"] if host and present.get("host") in known else ctx.source_address or host,
        "port": (standby.standby_port or None) if host else None,
        SLOT: (standby.standby_primary_slot_name or ctx.moved_slot.used or None) if host else None,
    }


def _archive(standby: Standby, present: Mapping[str, Any]) -> dict[str, Any]:
    """The command of another image, and the methods that belong to it, stay as they are."""
    archive = bool(standby.s3_wal_path or standby.gs_wal_path)
    if bool(present.get("restore_command")) == archive and present and present != WITHOUT_SOURCE:
        return {}
    return {
        "create_replica_methods": [*([_FROM_ARCHIVE] if archive else []), _FROM_SOURCE],
        "restore_command": _RESTORE if archive else None,
    }


def _delay(standby: Standby, present: Mapping[str, Any]) -> dict[str, Any]:
    """A delay that was set by hand stays."""
    if standby.delay or present.get(_OUR_DELAY):
        return {DELAY: standby.delay, _OUR_DELAY: True if standby.delay else None}
    return {}


def _same(present: Any, desired: Any) -> bool:
    """Patroni keeps a port as text or number."""
    return present == desired or (present is not None and desired is not None and str(present) == str(desired))
