"""The objects that Spilo creates for its monitoring, and pgherd's image does not."""

from typing import LiteralString

SCHEMA = "zmon_utils"
LOGINS, PYTHON = "pg_auth_mon", "plpython3u"
PYTHON_FUNCTION: LiteralString = "zmon_utils.get_database_cluster_system_information()"
"""The only reason why Spilo installs PL/Python."""
ONLY_SPILO_USES_PYTHON: LiteralString = f"""
SELECT FROM pg_proc JOIN pg_language ON pg_language.oid = prolang WHERE lanname = 'plpython3u'
HAVING every(pg_proc.oid::regprocedure::text = '{PYTHON_FUNCTION}'
    AND NOT EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND refobjid = pg_proc.oid))
"""  # noqa: S608
"""Returns a row if that function is the only one in its language, and nothing depends on it."""
ONLY_SPILO_USES_LOGINS: LiteralString = """
WITH member AS (
    SELECT classid, objid FROM pg_depend JOIN pg_extension ON pg_extension.oid = refobjid
    WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e' AND extname = 'pg_auth_mon'
), part AS (
    SELECT classid, objid FROM pg_depend WHERE deptype = 'i' AND (refclassid, refobjid) IN (TABLE member)
)
SELECT WHERE NOT EXISTS (
    SELECT FROM pg_depend WHERE deptype = 'n' AND (refclassid, refobjid) IN (TABLE member)
        AND (classid, objid) NOT IN (TABLE member UNION TABLE part)
)
"""
"""Returns a row if no object of the user depends on ``pg_auth_mon``."""
