"""The inspector names quiet damage to a real server, and nothing else."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from pgherd_instance.postgres import gate
from pgherd_instance.sampler.inspection import exchange
from pgherd_instance.sampler.inspection.catalogs import CatalogDigest
from pgherd_instance.sampler.inspection.inspector import CLOSED, Inspector
from pgjobs.inspection import NO_REPORT, Inspection
from tests.pgherd_instance.sampler.shops import SETTINGS, Shop, running_shop
from tests.support.host.polling import eventually

pytestmark = pytest.mark.system

RULES = ["local all all trust", "host all all 127.0.0.1/32 trust"]
RESPELLED = {
    "datestyle": "iso",
    "timezone": "europe/berlin",
    "wal_compression": "on",
    "wal_buffers": "-1",
    "huge_pages": "false",
    "synchronous_commit": "true",
    "work_mem": "8192kB",
    "log_file_mode": "0644",
    "tcp_keepalives_idle": "900",
    "cpu_tuple_cost": "0.0123456789",
    "effective_cache_size": "1000001kB",
    "archive_command": "true",
    "lock_timeout": "1min",
    "search_path": '"$user",public',
    "shop.colour": "blue",
}
"""Values that ``pg_settings`` shows differently, or not at all."""


class Member:
    """A server whose files are laid out as Patroni does it."""

    def __init__(self, shop: Shop) -> None:
        self.shop, self.directory = shop, shop.store.recent
        self.parameters = SETTINGS | RESPELLED | {"port": str(shop.port), "unix_socket_directories": str(shop.folder)}
        (shop.data / "postgresql.base.conf").write_text((shop.data / "postgresql.conf").read_text())
        self.write_files()
        self.catalogs = CatalogDigest(shop.data, shop.login, pause=0)
        self.inspector = Inspector(shop.recorder.server, shop.data, self.catalogs, self.directory)
        eventually(shop.recorder.server.is_open)

    def write_files(self) -> None:
        lines = ["include 'postgresql.base.conf'", *(f"{name} = '{value}'" for name, value in self.parameters.items())]
        (self.shop.data / "postgresql.conf").write_text("\n".join([*lines, ""]))
        (self.shop.data / "postgresql.auto.conf").write_text("")
        (self.shop.data / "pg_hba.conf").write_text("\n".join(["# a comment", *RULES, ""]))
        self.shop.control("reload")

    def set_gate(self, *, closed: bool) -> None:
        data = self.shop.data
        with gate.editing(data):
            gate.mark(data, closed=closed)
        for name in ("pg_hba.conf", "postgresql.conf"):
            os.chown(data / name, data.stat().st_uid, data.stat().st_gid)  # the test may run as root
        self.shop.control("reload")

    def report(self, **parameters: str) -> Inspection:
        exchange.write_desired(self.directory, exchange.Desired(self.parameters | parameters, RULES))
        self.inspector.inspect()
        return Inspection(**exchange.read_tag(self.directory))

    def names(self, text: str, **parameters: str) -> str:
        """Wait for a difference with this text, and return all of them."""
        said = ""

        def is_named() -> bool:
            nonlocal said
            return text in (said := "; ".join(self.report(**parameters).differences))

        eventually(is_named, text, details=lambda: said)
        return said

    def wait_until_sound(self) -> None:
        eventually(lambda: self.report()[:2] == ([], []), "nothing differs", details=lambda: str(self.report()))


@pytest.fixture(scope="module", params=[18, pytest.param(12, marks=pytest.mark.long)])
def running(request: pytest.FixtureRequest) -> Iterator[Member]:
    with running_shop(request.param, **RESPELLED) as shop:
        yield Member(shop)


@pytest.fixture
def member(running: Member) -> Member:
    running.write_files()
    running.wait_until_sound()
    return running


@pytest.mark.parametrize(
    ("name", "value", "said"),
    [
        ("work_mem", "7MB", "work_mem (now 7MB) is set by ALTER SYSTEM, which overrides the cluster's value"),
        ("lock_timeout", "1h", "ALTER SYSTEM RESET lock_timeout"),
        ("shared_buffers", "48MB", "shared_buffers (now 64MB) is set by ALTER SYSTEM"),
        ("default_transaction_read_only", "on", "(now on) is set by ALTER SYSTEM instead of the manifest"),
        ("archive_command", "upload --key s3cret", "ALTER SYSTEM RESET archive_command"),
    ],
)
def test_alter_system_is_named_without_secrets(member: Member, name: str, value: str, said: str) -> None:
    member.shop.configure(name, value)
    assert "s3cret" not in member.names(said)


def test_the_lines_that_close_the_gate_are_no_edits(member: Member) -> None:
    member.set_gate(closed=True)
    try:
        eventually(lambda: member.report().differences == [CLOSED], details=lambda: str(member.report()))
        with (member.shop.data / "pg_hba.conf").open("a") as file:
            file.write("local all clerk trust\n")
        member.names("pg_hba.conf was edited")
    finally:
        member.set_gate(closed=False)


def test_a_limit_that_patroni_has_raised_is_explained(member: Member) -> None:
    with (member.shop.data / "postgresql.conf").open("a") as file:
        file.write("max_wal_senders = 10\n")
    assert "the value of the source" in member.names("is higher than configured", max_wal_senders="5")


@pytest.mark.parametrize(
    ("file", "line", "said"),
    [
        ("postgresql.conf", "work_mem = 1MB", "work_mem (now 8MB) is not as configured"),
        ("postgresql.conf", "autovacuum = off", "of postgresql.conf instead of the manifest"),
        ("postgresql.conf", "include 'lost.conf'", "lost.conf"),
        ("postgresql.auto.conf", "work mem 1", "would not start again: line 1 of postgresql.auto.conf: syntax error"),
        ("postgresql.auto.conf", "work_mem = much", "would not start again: work_mem in line 1"),
        ("postgresql.auto.conf", "wrok_mem = 1", "would not start again: wrok_mem in line 1"),
        ("pg_hba.conf", "host all all all trust", "pg_hba.conf was edited"),
        ("pg_hba.conf", "host all all 10.0.0.5 md5", "cannot load line 4 of pg_hba.conf"),
    ],
)
def test_an_edit_is_named_before_any_reload(member: Member, file: str, line: str, said: str) -> None:
    with (member.shop.data / file).open("a") as stream:
        stream.write(f"{line}\n")
    member.names(said)


def test_an_invalid_value_of_the_manifest_is_not_blamed_on_a_file(member: Member) -> None:
    with (member.shop.data / "postgresql.conf").open("a") as stream:
        stream.write("default_table_access_method = nope\n")
    said = member.names("correct it in spec.postgresql.parameters", default_table_access_method="nope")
    assert "would not start" not in said


def test_values_that_did_not_reach_the_server_are_named(member: Member) -> None:
    member.names("(now read committed) is not as configured", default_transaction_isolation="repeatable_read")
    member.names("checkpoint_segments does not exist in this version", checkpoint_segments="9")
    with (member.shop.data / "postgresql.conf").open("a") as stream:
        stream.write("max_connections = 40\nwork_mem = 9MB\n")
    said = member.names("max_connections (now 30) waits for a restart", max_connections="40", work_mem="9MB")
    assert "work_mem (now 8MB) was changed without a reload" in said


@pytest.mark.parametrize("name", ["pg_hba.conf", "postgresql.base.conf", "postgresql.conf", "pg_twophase"])
def test_a_missing_file_is_named(member: Member, name: str) -> None:
    aside = (member.shop.data / name).rename(member.shop.folder / name)
    try:
        member.names(name)
    finally:
        aside.rename(member.shop.data / name)


def test_the_planner_learns_that_a_start_would_fail(member: Member) -> None:
    member.shop.data.chmod(0o2770)
    try:
        member.names("would not start again")
        ((problem, _, outlives_pod),) = member.report().obstacles
    finally:
        member.shop.data.chmod(0o700)
    assert (problem, outlives_pod) == ("the data directory has the permissions 2770", False)


def test_a_difference_is_reported_only_after_a_cycle_of_patroni(member: Member) -> None:
    member.report(work_mem="9MB")
    member.inspector.inspect()
    assert exchange.read_tag(member.directory)["differences"] == []
    member.names("work_mem", work_mem="9MB")


def test_differences_from_before_a_restart_are_unknown(member: Member) -> None:
    member.names("work_mem", work_mem="9MB")
    written = (member.directory / exchange.REPORT_FILE).stat().st_mtime
    assert exchange.read_tag(member.directory, server_start=written - 1)["differences"]
    later = exchange.read_tag(member.directory, server_start=written + 1)
    assert (later["differences"], later["unread"]) == ([], [exchange.RESTARTED])


def test_an_old_report_is_withdrawn(member: Member) -> None:
    os.utime(member.directory / exchange.REPORT_FILE, (0, 0))
    assert exchange.read_tag(member.directory) == {"unread": list(NO_REPORT.unread)}


@pytest.mark.parametrize(
    "statement",
    [
        "ALTER ROLE shop PASSWORD 'other'",
        "COMMENT ON ROLE shop IS 'a record'",
        "REVOKE TEMPORARY ON DATABASE shop FROM PUBLIC",
        "ALTER DATABASE shop SET work_mem = '1MB'",
        "CREATE EXTENSION citext",
        "CREATE SCHEMA brief; DROP SCHEMA brief",
    ],
)
def test_the_digest_changes_with_the_catalogs(member: Member, statement: str) -> None:
    before = member.report().catalogs
    member.shop.sql(statement, user="postgres")
    eventually(lambda: member.report().catalogs != before)


def test_a_database_that_refuses_logins_is_named(member: Member) -> None:
    admin = {"user": "postgres", "dbname": "postgres"}
    member.shop.sql("ALTER DATABASE shop SET session_preload_libraries = lost", **admin)
    (unread,) = eventually(lambda: member.report().unread)
    assert unread.startswith('database shop cannot be read: could not access file "lost"')
    member.shop.sql("ALTER DATABASE shop RESET ALL", **admin)
    member.wait_until_sound()


@pytest.mark.parametrize("name", ["pg_filenode.map", "PG_VERSION"])
def test_a_damaged_database_is_named_with_its_cure(member: Member, name: str) -> None:
    oid = member.shop.recorder.server.read("SELECT oid FROM pg_database WHERE datname = 'shop'", int)
    file = member.shop.data / "base" / str(oid) / name
    content = file.read_bytes()
    file.write_bytes(bytes(len(content)))
    try:
        assert "To fix: pgherd switchover" in member.names("database shop is damaged")
    finally:
        file.write_bytes(content)
