"""The login and the connection string that a user is shown first. Pure.

Invariant: these strings end no healthy work. They have no timeouts, unlike the keys ``recommended-*``.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from pgherd.client.credentials import connection_strings
from pgherd.client.manifests.new_manifest import owner_login
from pgherd.desired.databases.uri_variants import VARIANTS
from pgherd.facts.databases.dated_logins import login_date
from pgherd.facts.secret import Secret


@dataclass(frozen=True)
class Keys:
    """A driver's keys in a role's Secret. The first only encrypts, and the second also verifies the server."""

    encrypted: str
    verified: str


DRIVERS = {
    "libpq": Keys("uri", "verified-uri"),
    "jdbc": Keys("jdbc-uri", "verified-jdbc-uri"),
    "node": Keys("node-uri", "verified-uri"),
    "asyncpg": Keys("asyncpg-uri", "verified-asyncpg-uri"),
    "pgx": Keys("uri", "verified-uri"),
}


@dataclass(frozen=True)
class Login:
    user: str
    database: str
    password: Secret | None = None

    def string(self, key: str, host: str, port: int) -> str:
        """Return the connection string in the form of this key of a Secret."""
        strings = connection_strings(host, port, self.database, self.user)
        uri, jdbc = strings["URI"], strings["JDBC"]
        if self.password:
            password = quote(self.password.reveal(), safe="")
            uri = uri.replace("@", f":{password}@", 1)
            jdbc = jdbc.replace("&", f"&password={password}&", 1)
        plain = {"uri": uri, "jdbc-uri": jdbc}
        return VARIANTS[key].of(plain[VARIANTS[key].plain]) if key in VARIANTS else plain[key]


def owner_of(spec: Mapping[str, Any], role: str = "", database: str = "") -> Login:
    """Complete the choice with the first owner that fits it and can log in. Without one, it stays incomplete."""
    return next(iter(fitting_owners(spec, role, database)), Login(role, database))


def fitting_owners(spec: Mapping[str, Any], role: str = "", database: str = "") -> list[Login]:
    """Return the manifest's owners that can log in, each with its database. An empty name fits all."""
    groups = {name for name, flags in (spec.get("users") or {}).items() if "nologin" in map(str.lower, flags or ())}
    owners = [Login(owner, name) for name, owner in (spec.get("databases") or {}).items() if owner not in groups]
    for name, prepared in (spec.get("preparedDatabases") or {}).items():
        if prepared and prepared.get("defaultUsers"):
            owners.append(Login(owner_login(name), name))
    return [one for one in owners if role in ("", one.user) and database in ("", one.database)]


def ordinary_role(spec: Mapping[str, Any]) -> str:
    """Return the first owner or user that can log in and is no superuser; empty if the manifest has none."""
    users = {name: set(map(str.lower, flags or ())) for name, flags in (spec.get("users") or {}).items()}
    roles = (*(owner.user for owner in fitting_owners(spec)), *users)
    return next((role for role in roles if users.get(role, set()).isdisjoint({"superuser", "nologin"})), "")


def rotated_role(username: str, roles: Collection[str]) -> str:
    """Return the role to which a rotated login belongs."""
    return next((role for role in roles if login_date(role, username)), username)


def doubt_about(spec: Mapping[str, Any], role: str, database: str) -> str:
    """Return why :func:`owner_of` would have to guess, with the fix; empty if the choice is clear."""
    fitting = sorted({one.database for one in fitting_owners(spec, role, database)})
    if len(fitting) > 1:
        return f"there are several databases: {', '.join(fitting)}. To fix: choose one with -d"
    if database and not role and not fitting:
        known = ", ".join(one.database for one in fitting_owners(spec)) or "none"
        return f"the manifest has no login that owns {database}. To fix: pass -U, or a database with one ({known})"
    return ""
