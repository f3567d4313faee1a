"""The objects that Spilo creates for its monitoring, and pgherd's image does not."""

from typing import LiteralString

SCHEMA = "zmon_utils"
PYTHON = "plpython3u"
PYTHON_FUNCTION: LiteralString = "zmon_utils.get_database_cluster_system_information()"
"""The only reason why Spilo installs PL/Python."""
ONLY_SPILO_USES_PYTHON: LiteralString = f"""
SELECT FROM pg_proc JOIN pg_language ON pg_language.oid = prolang WHERE lanname = 'plpython3u'
HAVING every(pg_proc.oid::regprocedure::text = '{PYTHON_FUNCTION}'
    AND NOT EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND refobjid = pg_proc.oid))
"""  # noqa: S608
"""Returns a row if that function is the only one in its language, and nothing depends on it."""
