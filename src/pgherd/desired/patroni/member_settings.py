"""pgherd's own section of the dynamic configuration (:mod:`pgjobs.member_settings`). No other program writes it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.databases.client_certificates import certificate_roles
from pgherd.facts.reports.member_settings import present_settings
from pgjobs.access_rules import Replacement
from pgjobs.member_settings import (
    ACCESS_RULES,
    CERTIFICATE_ROLES,
    KEPT_DEFAULTS,
    RETENTION,
    SECTION,
    STOP_AT,
    SYNCHRONOUS_TIMEOUT,
    ZONES,
)


def member_settings_change(ctx: Context, effective: Mapping[str, Any]) -> dict[str, Any]:
    """Return the part of a patch below ``postgresql``; empty if nothing differs."""
    present = present_settings(effective)
    desired = {
        ACCESS_RULES: Replacement(ctx.access_rules, list(ctx.replaced_rules)).setting,
        CERTIFICATE_ROLES: certificate_roles(ctx) or None,
        KEPT_DEFAULTS: list(ctx.inherited.defaults) if ctx.inherited.defaults else present.get(KEPT_DEFAULTS),
        RETENTION: present.get(RETENTION) if ctx.retention is None else dict(ctx.retention),
        STOP_AT: _stop(ctx, present.get(STOP_AT)),
        SYNCHRONOUS_TIMEOUT: ctx.postgresql.spec.synchronous_timeout_seconds,
        ZONES: _zones(ctx, present.get(ZONES) or {}),
    }
    change = {key: value for key, value in desired.items() if present.get(key) != value}
    return {SECTION: change} if change else {}


def _stop(ctx: Context, present: str | None) -> str | None:
    """The stop outlasts ``spec.standby`` until the promotion is complete, because the server may restart meanwhile."""
    standby = ctx.postgresql.spec.standby
    if standby is not None:
        return standby.stop_at
    return None if ctx.accepts_writes else present


def _zones(ctx: Context, present: Mapping[str, str]) -> Mapping[str, str] | None:
    """A member without a node keeps its zone, where its volume usually is."""
    return ({**present, **ctx.zones} or None) if ctx.postgresql.spec.spread_members else None
