"""The function with which PgBouncer looks up a client's password (spec lifecycle 4.11, spec instance 4.4).

PgBouncer runs ``SELECT * FROM <schema>.user_lookup($1)`` as the pooler's role and checks the client against the
verifier that it gets. Without the function in a database, only the pooler's own role can log in.

Invariants:

* The signature is the Zalando operator's, so that either operator can replace the function of the other in place.
* The function runs as a superuser, so nothing in it depends on the caller: every name is qualified, the search path is
  fixed, and only the pooler's role may call it.
* The schema name is treated as an unquoted identifier, as in PgBouncer's query.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pgherd.api.manifest.pooler import SCHEMA_FIX, UNUSABLE_SCHEMA, lookup_schema
from pgherd.desired.context import Context
from pgherd.desired.databases.client_certificates import certificate_roles
from pgherd.desired.poolers.settings import pooler_user, poolers
from pgherd.errors import Fault
from pgjobs.sql_quoting import readable_literal

FUNCTION = "user_lookup"
SIGNATURE = "i_username text, OUT uname text, OUT phash text -> record"
LANGUAGE = "sql"
SETTINGS = ("search_path=pg_catalog, pg_temp",)
SOURCE = """
SELECT s.usename::text, s.passwd
  FROM pg_catalog.pg_shadow s
 WHERE s.usename = i_username AND (s.valuntil IS NULL OR s.valuntil > pg_catalog.now())
"""
"""Superusers are included, because Zalando manifests often make the database owner one. A password past ``VALID UNTIL``
is withheld, because a client could otherwise reuse an existing server connection.
"""


@dataclass(frozen=True)
class DesiredLookup:
    """The lookup function that every database needs in ``schema``, for ``role``. ``source`` is its body."""

    schema: str
    role: str
    source: str = SOURCE


def desired_lookup(ctx: Context) -> DesiredLookup | Fault | None:
    """Return the function for every database: None without a pooler, or a Fault if the schema name is unusable."""
    if not poolers(ctx):
        return None
    section = ctx.postgresql.spec.connection_pooler
    own = section.schema_ if section is not None else None
    schema = own or ctx.config.connection_pooler.connection_pooler_schema
    usable = lookup_schema(schema)
    if usable is None:
        path = "spec.connectionPooler.schema" if own else "option connection_pooler.connection_pooler_schema"
        return Fault(path, UNUSABLE_SCHEMA, SCHEMA_FIX, schema)
    return DesiredLookup(usable, pooler_user(ctx), _source(certificate_roles(ctx)))


def _source(withheld: Sequence[str]) -> str:
    """Withhold the passwords of roles that need a certificate, like expired ones."""
    names = ", ".join(map(readable_literal, withheld))
    return f"{SOURCE}   AND s.usename NOT IN ({names})\n" if names else SOURCE
