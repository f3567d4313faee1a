"""The connection strings for each driver, by their key in a role's Secret."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import quote

from pgherd.desired.databases import client_timeouts
from pgherd.facts.certificates import AUTHORITIES

CERTIFICATES = "/etc/pgherd"
"""The directory in which an application mounts its certificates."""
VERIFIED = f"sslmode=verify-full&sslrootcert={CERTIFICATES}/{AUTHORITIES}"
POOLER = "pooler-"
"""Prefix of the keys that lead to the primary's pooler."""
_REQUIRE = "sslmode=require"
_SCHEME = "postgresql://"
_ASYNCPG = "postgresql+asyncpg://"
_VERIFIED_ASYNCPG = f"dsn={_SCHEME}?{quote(VERIFIED, safe='/=')}"
"""SQLAlchemy passes each parameter to asyncpg as an argument. Only the argument dsn can name a CA's file."""


@dataclass(frozen=True)
class Variant:
    """The URI of the key ``plain``, with other ``parameters`` instead of ``sslmode=require``."""

    plain: str
    parameters: str
    scheme: str = _SCHEME

    @property
    def verifies(self) -> bool:
        return "verify-full" in self.parameters

    def of(self, uri: str) -> str:
        return uri.removesuffix(_REQUIRE).replace(_SCHEME, self.scheme, 1) + self.parameters

    def original(self, uri: str) -> str:
        """Undo :meth:`of`."""
        return uri.removesuffix(self.parameters).replace(self.scheme, _SCHEME, 1) + _REQUIRE


RECOMMENDED = {
    "recommended-uri": Variant("uri", f"{VERIFIED}&{client_timeouts.RECOMMENDED_LIBPQ}"),
    "recommended-jdbc-uri": Variant("jdbc-uri", f"{VERIFIED}&{client_timeouts.JDBC}"),
    "recommended-node-uri": Variant("uri", f"{VERIFIED}&{client_timeouts.NODE_PG}"),
    "recommended-asyncpg-uri": Variant("uri", f"{_VERIFIED_ASYNCPG}&{client_timeouts.ASYNCPG}", _ASYNCPG),
    "recommended-pgx-uri": Variant("uri", f"{VERIFIED}&{client_timeouts.PGX}"),
}
"""Each verifies the server, and has the timeouts that its driver accepts in a URI."""

EDITIONS = (
    {
        "libpq-uri": Variant("uri", f"{_REQUIRE}&{client_timeouts.LIBPQ}"),
        "jdbc-timeout-uri": Variant("jdbc-uri", f"{_REQUIRE}&{client_timeouts.JDBC}"),
        # Without the second parameter, node-pg verifies the server.
        "node-uri": Variant("uri", f"{_REQUIRE}&uselibpqcompat=true"),
        "asyncpg-uri": Variant("uri", "ssl=require", _ASYNCPG),
        "verified-uri": Variant("uri", VERIFIED),
        "verified-jdbc-uri": Variant("jdbc-uri", VERIFIED),
        "verified-asyncpg-uri": Variant("uri", _VERIFIED_ASYNCPG, _ASYNCPG),
    },
    RECOMMENDED,
)
"""Keys that were published together. A new key needs a new edition, or updating the operator would change Secrets."""
VARIANTS = {key: variant for edition in EDITIONS for key, variant in edition.items()}
