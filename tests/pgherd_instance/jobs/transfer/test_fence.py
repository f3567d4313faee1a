"""A closed fence stops clients that override the read-only default."""

from __future__ import annotations

import contextlib

import psycopg
import pytest

from pgherd_instance.jobs.transfer.servers import fence
from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.system.errors import FixableError
from tests.pgherd_instance.jobs.transfer.servers import EXTENSION_TABLE, Move, new_shop, run

pytestmark = pytest.mark.long


@pytest.fixture
def database(local, service, directory):
    name = new_shop(local)
    move = Move.of(local, service, directory, name, direction="export")
    with contextlib.closing(Database(move.transfer().local, name)) as database:
        database.create_state()
        yield database


def test_the_table_of_an_extension_is_fenced(local, database):
    write = "SET TRANSACTION READ WRITE; INSERT INTO grids VALUES (1)"
    run(local, database.name, EXTENSION_TABLE)
    fence.install(database)
    fence.close(database)
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction, match="pgherd is moving it"):
        run(local, database.name, write)
    fence.open_(database)
    fence.remove(database)
    run(local, database.name, write)
    assert not fence.has_triggers(database)


def test_a_transaction_that_prevents_the_fence_is_named(database):
    with database.with_new_session() as client, client.session.transaction():
        client.run("UPDATE public.accounts SET balance = 1")
        with pytest.raises(FixableError, match=f"holds a lock .* process {client.session.info.backend_pid}$"):
            fence.install(database)
