"""Password rotation policy (spec lifecycle 4.5, spec api 2.6.9).

With a *new login*, each rotation creates a member role ``<role><YYMMDD>``, which acts as the role. The previous login
works until it is dropped, so clients need not reread the Secret immediately. *In place*, the role's own password
changes, and clients with the old one are refused.

Roles that pods or the stream operator know by name always rotate in place. The Zalando operator renames them and locks
out its own pods (spec lifecycle W-22).
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import date, timedelta
from enum import StrEnum

from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import RoleOrigin, RoleSecret
from pgherd.facts.databases.dated_logins import login_date

NEXT_USERNAME, NEXT_PASSWORD = "nextUsername", "nextPassword"
"""Secret keys that hold the next credentials during a rotation."""

_BY_NAME = (RoleOrigin.SYSTEM, RoleOrigin.STREAM)
_LONGEST = 36500
"""Upper bound in days, because an option's value could overflow a date."""


class Rotation(StrEnum):
    """The rotation mode of a role."""

    NEW_LOGIN = "by a new login"
    IN_PLACE = "in place"


def rotation(ctx: Context, secret: RoleSecret) -> Rotation | None:
    """Return the role's automatic rotation method, or None."""
    spec = ctx.postgresql.spec
    ignored, in_place = spec.users_ignoring_secret_rotation or (), spec.users_with_in_place_secret_rotation or ()
    if ctx.is_standby or secret.origin is RoleOrigin.INFRASTRUCTURE or secret.role in ignored:
        return None
    if secret.role in (spec.client_certificates or ()) and secret.role not in in_place:
        return None  # a login with another name would need no certificate
    if secret.role in in_place:
        return Rotation.IN_PLACE
    if secret.role in (spec.users_with_secret_rotation or ()):
        return Rotation.IN_PLACE if secret.origin in _BY_NAME else Rotation.NEW_LOGIN
    chosen = secret.origin in (RoleOrigin.MANIFEST, RoleOrigin.PREPARED) and not _owns_database(ctx, secret)
    return Rotation.NEW_LOGIN if ctx.config.users.enable_password_rotation and chosen else None


def _owns_database(ctx: Context, secret: RoleSecret) -> bool:
    if secret.origin is RoleOrigin.PREPARED:
        return secret.role.endswith("_owner_user")
    return secret.role in (ctx.postgresql.spec.databases or {}).values()


def interval(ctx: Context) -> timedelta:
    """Time from one rotation to the next, at least a day."""
    return timedelta(days=min(_LONGEST, max(1, ctx.config.users.password_rotation_interval)))


def retention(ctx: Context) -> timedelta:
    """Retention of a previous login: at least two intervals, so that it outlives its successor's first day."""
    days = min(_LONGEST, ctx.config.users.password_rotation_user_retention)
    return max(timedelta(days=days), 2 * interval(ctx))


def new_login(role: str, present: str, today: date) -> str:
    """Return the next login name: the role with today's date, or a later date if the current login already uses it."""
    previous = login_date(role, present)
    return f"{role}{max(today, previous + timedelta(days=1)) if previous else today:%y%m%d}"


def rotated_logins(names: Iterable[str]) -> dict[str, list[str]]:
    """Return the names that have the form of a rotated login, by role."""
    logins: dict[str, list[str]] = {}
    for name in names:
        if login_date(role := name[: -len("YYMMDD")], name):
            logins.setdefault(role, []).append(name)
    return logins
