"""The statements of ``pg_dump --disable-triggers``. They include foreign keys, so even an owner may not run them."""

from __future__ import annotations

import re

from pgjobs.sql_quoting import NAME, ascii_literal

SWITCH = re.compile(rf"ALTER TABLE (?P<table>{NAME}(\.{NAME})?) (?P<verb>DISABLE|ENABLE) TRIGGER ALL")
_BLOCK = """
DECLARE
  target regclass = current_setting('pgherd.table')::oid;
BEGIN
  IF NOT (SELECT pg_has_role({role}, relowner, 'USAGE') FROM pg_class WHERE oid = target) THEN
    RAISE insufficient_privilege USING MESSAGE = format('must be owner of table %s', target);
  END IF;
  EXECUTE format('ALTER TABLE %s {verb} TRIGGER ALL', target);
END"""


def lookup(switch: re.Match[str]) -> str:
    """Return the statement that finds the table with the file's own ``search_path``."""
    return f"SELECT pg_catalog.set_config('pgherd.table', {ascii_literal(switch['table'])}::regclass::oid::text, true)"


def change(switch: re.Match[str], role: str) -> str:
    """Return the statement with which a superuser switches the triggers of that table, if the role owns it."""
    return f"DO {ascii_literal(_BLOCK.format(role=ascii_literal(role), verb=switch['verb']))}"
