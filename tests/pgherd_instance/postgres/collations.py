"""SQL that outdates a collation, and SQL that checks its version."""

from __future__ import annotations

OLD = "UPDATE pg_collation SET collversion = '1' WHERE collname = 'en-x-icu'"
CURRENT = """
SELECT collversion = pg_collation_actual_version(oid) FROM pg_collation WHERE collname = 'en-x-icu'
"""
