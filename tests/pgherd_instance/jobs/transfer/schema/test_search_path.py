"""A table moves although PostgreSQL needs a ``search_path`` to plan any query on it."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.main import compared
from tests.pgherd_instance.jobs.transfer.outcomes import accept_differences
from tests.pgherd_instance.jobs.transfer.servers import Move, new_shop, run
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.long

# The functions of this version have unqualified names. PostgreSQL 15 has no newer one.
EXTENSION = "CREATE EXTENSION earthdistance VERSION '1.1' CASCADE"
# The text of a regclass depends on the search_path. A table without a key is copied in the switch.
TABLES = """
CREATE TABLE depots (id int PRIMARY KEY, north float8, east float8, source regclass);
INSERT INTO depots VALUES (1, 48.2, 16.4, 'accounts');
CREATE TABLE visits AS TABLE depots;
CREATE INDEX ON depots USING gist (ll_to_earth(north, east));
CREATE INDEX ON visits USING gist (ll_to_earth(north, east));
"""


def test_an_index_whose_function_is_inlined(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service)
    run(service, shop, EXTENSION)
    # Since PostgreSQL 17, CREATE INDEX has no search_path either.
    run(service, shop, "ALTER FUNCTION ll_to_earth SET search_path = public")
    run(service, shop, TABLES, "app")
    run(service, shop, "ALTER FUNCTION ll_to_earth RESET search_path")
    move = Move.of(local, service, directory, shop)
    assert "3 tables are equal" in move.reach("ready")
    assert [table.difference for table in compared(move.transfer())] == ["", "", ""]

    blocked = move.reach("blocked", way_back=True)
    assert "for the way back: replication cannot call public.ll_to_earth" in blocked
    assert "SET search_path = " in blocked

    move.reach("ready", way_back=False)
    accept_differences(move)
    move.reach("switched", stage="switch")
    assert run(local, shop, "TABLE depots UNION ALL TABLE visits") == [(1, 48.2, 16.4, "accounts")] * 2
    move.reach("done", stage="confirm")
