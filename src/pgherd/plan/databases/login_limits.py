"""Gives each login that stands in for a role that role's ``CONNECTION LIMIT`` and ``VALID UNTIL``.

PostgreSQL checks only those of the login. The login records what it was given, which ensures these invariants:

* A value that a user has set on the login itself stays, so an expired login is never opened again.
* A login from 0.3.0 or the Zalando operator has no record, and stays unchanged. Its clients may exceed the limits.
"""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.desired.databases.roles import COPIED_LIMITS
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.plan.databases.sql_steps import CopyLimits
from pgjobs.sql_quoting import readable_identifier


def limit_changes(name: str, role: str, catalogs: Catalogs, *, is_new: bool = False) -> Iterator[CopyLimits]:
    """Yield a step if the login ``name`` is new, or if the limits of its role have changed."""
    login, model = (catalogs.roles.get(one) or RoleFacts(one, frozenset()) for one in (name, role))
    recorded = login.setting(COPIED_LIMITS)
    if recorded == _record(model) or (recorded is None and not is_new):
        return

    limit, _, expiry = (recorded or _record(login)).partition(" ")
    takes_limit = limit == str(login.connection_limit) != str(model.connection_limit)
    takes_expiry = expiry == login.valid_until != model.valid_until
    yield CopyLimits(
        reason=f"it stands in for role {role}",
        role=name,
        source=role,
        connection_limit=model.connection_limit if takes_limit else None,
        valid_until=model.valid_until if takes_expiry else None,
        record=_record(model),
    )


def _record(role: RoleFacts) -> str:
    return f"{role.connection_limit} {role.valid_until}"


def lockouts(role: RoleFacts) -> dict[str, str]:
    """Return the limits that refuse each login with a password, each with the clause of ``ALTER ROLE`` that ends it."""
    found = {}
    if role.has_expired:
        found["the password has expired"] = "VALID UNTIL 'infinity'"
    if role.connection_limit == 0 and "SUPERUSER" not in role.flags:
        found["its connection limit is 0"] = "CONNECTION LIMIT -1"
    return found


def new_lockout(name: str, role: str, catalogs: Catalogs | None) -> str:
    """Return why a new login of the role would be refused, although the login ``name`` works; otherwise empty."""
    if catalogs is None or name not in catalogs.roles or role not in catalogs.roles:
        return ""
    limits = lockouts(catalogs.roles[role])
    if not limits or lockouts(catalogs.roles[name]):
        return ""
    problem = f"a new login would be refused like role {role}: {' and '.join(limits)}"
    fix = f"ALTER ROLE {readable_identifier(role)} PASSWORD NULL {' '.join(limits.values())}"
    return f"{problem}. To fix: {fix}"
