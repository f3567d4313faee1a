"""Finds long transactions that a change of primary would abort."""

from __future__ import annotations

import json

from pgherd.client.queries import rows
from pgherd.client.session import LightSession
from pgherd.client.views.members import Members
from pgherd.errors import PgherdError

# Pooler clients get five seconds to finish. A transaction twice that old is unlikely to finish in time.
QUERY = """
SELECT json_build_array(pid, extract(epoch FROM clock_timestamp() - xact_start)::int, usename, datname)
FROM pg_stat_activity
WHERE backend_type = 'client backend' AND xact_start < clock_timestamp() - interval '10 s' AND pid <> pg_backend_pid()
ORDER BY xact_start LIMIT 20
"""


async def long_transactions(session: LightSession, members: Members) -> list[str]:
    """One warning per transaction, oldest first. If the query fails, one warning with the reason."""
    leader = members.leader
    if leader is None:
        return []
    try:
        found = await rows(session, leader.name, members.superuser, QUERY)
    except PgherdError as error:
        return [f"cannot check for long transactions: {error}"]
    if not found:
        return []
    from pgherd.forecast.durations import in_words  # it loads the planner

    sentences = []
    for row in found:
        pid, seconds, role, database = json.loads(row)
        since = in_words(float(seconds))
        sentences.append(f"a transaction of {role!r} in {database!r}, open for {since} (pid {pid}), will be aborted")
    return sentences
