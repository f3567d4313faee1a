"""Logical replication between any two servers, from PostgreSQL 10 on. It knows nothing of the jobs that use it.

The caller opens the sessions, in autocommit mode and with ``search_path = pg_catalog``, and chooses all names.
"""

from __future__ import annotations

from typing import Any

import psycopg

Session = psycopg.Connection[tuple[Any, ...]]
