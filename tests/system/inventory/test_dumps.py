"""A logical backup and ``pgherd dump`` carry the fixture, except for what their commands say first."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest
from psycopg.conninfo import make_conninfo

from pgarchive.store import open_store
from pgherd.cli.dumps.dump import superuser_options, way_to_load, what_is_lost
from pgherd.cli.recovery.restore_from_dump import NOT_RESTORED
from pgherd.client.recovery.copies import what_is_off
from pgherd_instance.jobs.dumps import dump_files, dump_restore
from pgherd_instance.jobs.one_database import dump, load
from pgherd_instance.jobs.one_database.server import Server as Pod
from pgjobs.dumps.protocol import DumpArguments, DumpFormat, DumpNotes, LoadArguments
from tests.support.platform.clusters import manifest
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server
from tests.support.servers.preloaded_extensions import extended
from tests.support.suite.tiers import long_cases
from tests.system.inventory.expectations import Way
from tests.system.inventory.fixture import Fixture
from tests.system.inventory.inventory import Inventory, take
from tests.system.inventory.parts import OWNER
from tests.system.inventory.servers import of_server, publisher
from tests.system.inventory.ways.dumps import LOAD, LOAD_AS_SUPERUSER, LOGICAL_BACKUP, OUTDATE_TOTAL

pytestmark = pytest.mark.system

MAJOR = 18
TIME = 1_766_000_000


@dataclass
class Source:
    server: Server
    fixture: Fixture


@contextmanager
def running(fixture: Fixture) -> Iterator[Server]:
    """Run a server with an empty database ``shop``, as a manifest would declare it."""
    with running_server(MAJOR, fixture.parameters, programs=extended(MAJOR) / "bin") as server:
        execute(server, "postgres", "CREATE DATABASE shop")
        yield server


@contextmanager
def installed(way: Way, without: tuple[str, ...] = ()) -> Iterator[Source]:
    with publisher() as feed:
        fixture = Fixture(way.parts(MAJOR, without=without), feed)
        with running(fixture) as server:
            fixture.install(of_server(server, "shop"), has_patroni=False)
            execute(server, "postgres", f"ALTER DATABASE shop OWNER TO {OWNER}")
            assert fixture.change(of_server(server, "shop")) == []
            execute(server, "shop", OUTDATE_TOTAL)
            yield Source(server, fixture)


@pytest.fixture(scope="module")
def source() -> Iterator[Source]:
    with installed(LOGICAL_BACKUP) as found:
        yield found


def execute(server: Server, database: str, statement: str) -> None:
    with of_server(server).connect(database) as session:
        session.execute(statement.encode())


def pod(server: Server, scratch: Path) -> Pod:
    login = {"host": server.host, "port": str(server.port), "user": "postgres", "password": SUPERUSER_PASSWORD.reveal()}
    return Pod(login, server.programs, server.log.parent / "data", scratch)


def dumped(server: Server, arguments: DumpArguments, scratch: Path) -> tuple[DumpNotes, bytes, str]:
    """Return the notes, the file, and the output of ``pgherd dump``."""
    notes, pieces = dump.with_notes(pod(server, scratch), arguments)
    lines = [*what_is_lost(arguments, notes), *way_to_load("acid-shop", "shop.sql", arguments, notes)]
    return notes, b"".join(pieces), "\n".join(lines)


def copy_roles(source: Server, target: Server) -> None:
    """Give the target the roles that its manifest would have to declare."""
    with of_server(source).connect() as session:
        for (role,) in session.execute("SELECT rolname FROM pg_roles WHERE rolname ~ '^inv_'"):
            execute(target, "postgres", f"CREATE ROLE {role} LOGIN")


def of_one_database(server: Server) -> Inventory:
    """Return the fixture's items in ``shop``, without the roles and the other parts of the whole server."""
    shared = ("ROLE ", "PASSWORD ", "MEMBERSHIP ", "COMMENT ROLE ", "PARAMETER ACL ", "ORIGIN ", "inv_databases: ")
    items = take(of_server(server, "shop"), only_fixture=True)
    return {key: value for key, value in items.items() if not key.startswith(shared)}


@pytest.mark.parametrize("form", ["databases", *long_cases("sql")])
def test_a_logical_backup(source: Source, form: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    store, host = open_store({"WALG_FILE_PREFIX": str(tmp_path)}), source.server.host
    monkeypatch.setenv("PATH", str(source.server.programs), prepend=":")
    monkeypatch.setenv("PGUSER", "postgres")
    monkeypatch.setenv("PGPASSWORD", SUPERUSER_PASSWORD.reveal())
    monkeypatch.setenv("PGPORT", str(source.server.port))
    write = dump_files.whole if form == "sql" else partial(dump_files.by_database, jobs=2)
    dump_files.describe(store, TIME, host, write(host, store, TIME))
    with running(source.fixture) as target:
        monkeypatch.setenv("PGPORT", str(target.port))
        dump_restore.restore(store, "latest", target.host, is_copy=True)
        # A role of the manifest keeps the password of the copy's Secret.
        before, after = (
            {key: value for key, value in take(of_server(one, "shop")).items() if key != "PASSWORD postgres"}
            for one in (source.server, target)
        )
    LOGICAL_BACKUP.judge(before, after, f"{what_is_off(manifest('acid-shop-dump'))}\n{NOT_RESTORED}")


@pytest.mark.long
def test_a_load_as_the_superuser(source: Source, tmp_path: Path) -> None:
    notes, content, said = dumped(source.server, DumpArguments(database="shop", owners=True, grants=True), tmp_path)
    LOAD.judge_refusal(said)
    with running(source.fixture) as target:
        copy_roles(source.server, target)
        login = make_conninfo(of_server(target).conninfo, dbname="shop")
        subprocess.run(
            [target.programs / "psql", "-X", *superuser_options(notes), "-f-", login], input=content, check=True
        )
        LOAD_AS_SUPERUSER.judge(of_one_database(source.server), of_one_database(target), said)


@pytest.mark.long
@pytest.mark.parametrize("form", [DumpFormat.PLAIN, DumpFormat.CUSTOM])
def test_a_load(form: DumpFormat, tmp_path: Path) -> None:
    with installed(LOAD) as source, running(source.fixture) as target:
        notes, content, said = dumped(source.server, DumpArguments(database="shop", format=form), tmp_path)
        copy_roles(source.server, target)
        execute(target, "postgres", f"ALTER DATABASE shop OWNER TO {OWNER}")
        execute(target, "shop", notes.preparation)
        load.load(pod(target, tmp_path), LoadArguments(database="shop"), [content], lambda _: None)
        # The part `owners` stands for the change of owner, which also affects all that the superuser has created.
        before = {
            key: re.sub(r"(?i)(?<=owner )(TO )?postgres\b", rf"\1{OWNER}", value)
            for key, value in of_one_database(source.server).items()
        }
        LOAD.judge(before, of_one_database(target), said)
