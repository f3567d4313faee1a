"""Ways to write a statement so that it blocks no client for long."""

from __future__ import annotations

import re

COMMIT_SOONER = "commit right after the change: use one transaction per migration, and move slow work into another"
IN_QUIET_HOURS = "split it into shorter statements, or run it in a quiet hour with a larger --max-wait"
UNOBSERVED = "run it with pgherd migrate, because its dynamic SQL, functions or triggers can lock a table unseen"
BATCHES = "change the rows in small batches, and commit after each"
_BY_STATEMENT = {
    r"CREATE (UNIQUE )?INDEX (?!CONCURRENTLY)": "use CREATE INDEX CONCURRENTLY, outside a transaction",
    r"(REINDEX|DROP INDEX) (?!.*CONCURRENTLY)": "add CONCURRENTLY, and run it outside a transaction",
    r"REFRESH MATERIALIZED VIEW (?!CONCURRENTLY)": "with a unique index, REFRESH … CONCURRENTLY blocks no reader",
    r"(VACUUM\b.*\bFULL|CLUSTER|ALTER TABLE .* SET TABLESPACE)\b": "pg_repack does this without blocking",
    r"ALTER TABLE .* ALTER .* TYPE ": "add a column of the new type, fill it in batches, and then swap the names",
    r"ALTER TABLE .* SET NOT NULL": "first add CHECK (column IS NOT NULL) NOT VALID, and validate it after a commit",
    r"ALTER TABLE .* ADD .*\b(DEFAULT \(*[\w.]+\(|GENERATED |(BIG|SMALL)?SERIAL\b)": (
        "add a plain column, set its default in a second statement, and fill the old rows in batches"
    ),
    r"ALTER TABLE (?!.* USING INDEX).* ADD .*\b(PRIMARY KEY|UNIQUE)\b": (
        "build a unique index CONCURRENTLY, and then add the constraint USING INDEX"
    ),
    r"ALTER TABLE (?!.* NOT VALID).* ADD .*\b(REFERENCES|CHECK)\b": (
        "add the constraint as NOT VALID, and run VALIDATE CONSTRAINT after a commit"
    ),
    r"ALTER TABLE .* VALIDATE CONSTRAINT": "validate in a transaction of its own",
    r"ALTER TABLE .* ATTACH PARTITION": "first give the partition a validated CHECK constraint with its bounds",
    r"ALTER DOMAIN ": "it scans all tables with this type; give each a NOT VALID constraint, and validate it later",
    r"(WITH .*)?\b(UPDATE|DELETE|MERGE) ": BATCHES,
}
_CHANGES_SCHEMA = re.compile(r"(ALTER|CREATE|DROP|REINDEX)\b", re.IGNORECASE)


def gentler(statement: str) -> str:
    """Return a better way for a slow statement, or ''. The statement must be normalized."""
    return next((advice for start, advice in _BY_STATEMENT.items() if re.match(start, statement, re.IGNORECASE)), "")


def changes_schema(statement: str) -> bool:
    return bool(_CHANGES_SCHEMA.match(statement))
