"""A transfer disturbs neither the subscribers, nor the consumers of changes, nor the event triggers of a database."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.check import preflight
from pgherd_instance.jobs.transfer.differences import store
from pgherd_instance.jobs.transfer.rows import replication
from tests.pgherd_instance.jobs.transfer.servers import Move, cluster, managed, new_shop, run, traces
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.system

ITEMS = "CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1);"
LOG = """
CREATE TABLE ddl_log (id bigserial PRIMARY KEY, tag text); ALTER TABLE ddl_log OWNER TO app;
CREATE FUNCTION log_ddl() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS
  $$BEGIN INSERT INTO public.ddl_log (tag) VALUES (tg_tag); END$$;
"""
MODES = {"ENABLE": "O", "ENABLE ALWAYS": "A", "ENABLE REPLICA": "R"}
EVENTS = ("ddl_command_start", "ddl_command_end", "sql_drop")
TRIGGERS = "SELECT evtname, evtenabled FROM pg_event_trigger WHERE evtname ~ '^log' ORDER BY 1"
CHANGES = """
SELECT get_byte(data, 0), encode(data, 'escape') FROM pg_logical_slot_get_binary_changes(
  '{}', NULL, NULL, 'proto_version', '1', 'publication_names', 'everything', 'messages', 'true')"""


def log_ddl(server: Server, database: str, *modes: str) -> None:
    """Create a trigger for each mode and event, which writes to a table. The log starts empty."""
    each = (
        f"CREATE EVENT TRIGGER log_{event}_{MODES[mode]} ON {event} EXECUTE PROCEDURE log_ddl();"
        f"ALTER EVENT TRIGGER log_{event}_{MODES[mode]} {mode};"
        for mode in modes
        for event in EVENTS
    )
    run(server, database, LOG + "".join(each))


def consume(server: Server, database: str) -> None:
    """Publish all tables, and keep their changes for a consumer."""
    run(server, database, "CREATE PUBLICATION everything FOR ALL TABLES")
    run(server, database, f"SELECT pg_create_logical_replication_slot('{database}', 'pgoutput')")


def consumed(server: Server, database: str) -> str:
    """Return the kinds of the consumer's messages, without those that begin and end transactions."""
    tables = run(server, database, "SELECT schemaname FROM pg_publication_tables WHERE pubname = 'everything'")
    assert set(tables) == {("public",)}
    return "".join(chr(kind) for kind, _ in run(server, database, CHANGES.format(database)) if chr(kind) not in "BCOR")


def switch(move: Move) -> None:
    """Switch, and accept the differences, such as a publication that stays behind."""
    move.reach("ready")
    listed = store.read(move.transfer())
    assert listed is not None
    move.reach("switched", stage="switch", accepted=tuple(one.id for one in listed.differences))


def test_an_import_and_its_way_back_are_invisible_to_consumers_and_event_triggers(
    service: Server, local: Server, directory: Path
) -> None:
    if service.major < 16:
        pytest.skip("only a superuser can subscribe in a plain server before 16")
    shop = new_shop(service, ITEMS + "INSERT INTO audit VALUES (1), (1), (2)")
    consume(service, shop)
    log_ddl(service, shop, "ENABLE")
    move = Move.of(local, service, directory, shop, way_back=True)
    run(service, shop, "INSERT INTO items VALUES (2)", "app")
    switch(move)
    assert consumed(service, shop) == "I"

    run(local, shop, "SET session_replication_role = replica; CREATE PUBLICATION everything FOR ALL TABLES")
    run(local, shop, f"SELECT pg_create_logical_replication_slot('{shop}', 'pgoutput')")
    run(local, shop, "INSERT INTO items VALUES (3); INSERT INTO audit VALUES (1)", "app")
    move.reach("done", stage="back")
    assert consumed(service, shop) == consumed(local, shop) == "II"
    assert run(service, shop, "SELECT number FROM audit ORDER BY 1") == [(1,), (1,), (1,), (2,)]
    assert run(service, shop, "TABLE ddl_log") == run(local, shop, "TABLE ddl_log") == []
    run(service, shop, "CREATE TABLE later ()", "app")
    assert run(service, shop, "SELECT DISTINCT tag FROM ddl_log") == [("CREATE TABLE",)]
    for server in (service, local):
        run(server, shop, f"SELECT pg_drop_replication_slot('{shop}')")


@pytest.mark.long
@pytest.mark.parametrize("direction", ["import", "export"])
def test_a_subscriber_follows_during_a_transfer_and_after_its_cancellation(
    local: Server, directory: Path, direction: str
) -> None:
    with managed(18) as service:
        source = service if direction == "import" else local
        shop, warehouse = new_shop(source, ITEMS), new_shop(source, "CREATE TABLE items (id int PRIMARY KEY)")
        consume(source, shop)
        run(source, "postgres", f"CREATE ROLE {shop} LOGIN SUPERUSER PASSWORD 'x'")
        publisher = f"host={source.host} port={source.port} dbname={shop} user={shop} password=x"
        options = f"create_slot = false, copy_data = false, slot_name = {shop}"
        run(
            source, warehouse, f"CREATE SUBSCRIPTION w CONNECTION '{publisher}' PUBLICATION everything WITH ({options})"
        )
        move = Move.of(local, service, directory, shop, direction=direction)
        for number, (phase, stage) in enumerate([("ready", "follow"), ("cancelled", "end")], 2):
            move.reach(phase, stage=stage)
            run(source, warehouse, "ALTER SUBSCRIPTION w REFRESH PUBLICATION")
            run(source, shop, f"INSERT INTO items VALUES ({number})")
            arrived = f"SELECT 1 FROM items WHERE id = {number}"
            eventually(lambda: run(source, warehouse, arrived), "the subscriber has the row")  # noqa: B023
        assert traces(source, shop) == ["everything", shop]
        run(source, warehouse, "DROP SUBSCRIPTION w")


@pytest.mark.long
@pytest.mark.parametrize(("major", "method"), [(15, "logical"), (15, "dump"), (18, "logical")])
def test_event_triggers_of_every_mode_stay_silent_and_keep_their_mode(directory: Path, major: int, method: str) -> None:
    """PostgreSQL 15 has no setting that turns them all off. PostgreSQL 18 also has triggers on logins."""
    with managed(major) as service, cluster(major) as local:
        run(service, "postgres", "ALTER ROLE master SUPERUSER")
        shop = new_shop(service, ITEMS)
        log_ddl(service, shop, *MODES)
        if major >= 17:
            ours = "IF current_setting('application_name') ~ '^pg' THEN INSERT INTO public.ddl_log (tag) VALUES ('in')"
            function = f"CREATE FUNCTION f() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN {ours}; END IF; END$$"
            run(
                service,
                shop,
                f"{function}; CREATE EVENT TRIGGER log_in ON login EXECUTE FUNCTION f(); TRUNCATE ddl_log",
            )
        before = run(service, shop, TRIGGERS)
        move = Move.of(local, service, directory, shop, method=method, way_back=method == "logical")
        move.reach("ready")
        run(service, shop, "CREATE TABLE later (id int PRIMARY KEY); ALTER TABLE items ADD n int; TRUNCATE ddl_log")
        switch(move)
        move.reach("done", stage="confirm")
        for server in (service, local):
            assert run(server, shop, "TABLE ddl_log") == []
            assert run(server, shop, TRIGGERS) == before


@pytest.mark.long
def test_the_check_names_triggers_that_the_user_cannot_silence(local: Server, directory: Path) -> None:
    with managed(15) as service:
        logging, refusing, harmless = (new_shop(service, ITEMS) for _ in range(3))
        log_ddl(service, logging, "ENABLE")
        create = "CREATE FUNCTION f() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN {}; END$$;"
        create += "CREATE EVENT TRIGGER theirs ON ddl_command_end WHEN TAG IN ('DROP TRIGGER') EXECUTE FUNCTION f()"
        run(service, refusing, create.format("RAISE 'triggers are kept'"))
        run(service, harmless, create.format("NOTIFY reload"))
        move = Move.of(local, service, directory, logging, refusing, harmless)
        result = preflight.run(move.transfer())
        found = {name: [one for one in result.obstacles if name in one] for name in (logging, refusing, harmless)}
        assert "log_ddl_command_end_o" in found[logging][0]
        assert "write to public.ddl_log" in found[logging][0]
        assert "theirs" in found[refusing][0]
        assert "triggers are kept" in found[refusing][0]
        assert found[harmless] == []
        assert any("theirs" in note and harmless in note for note in result.notes)
        assert run(service, logging, "TABLE ddl_log") == traces(service, logging) == []

        fix = 'GRANT SET ON PARAMETER session_replication_role TO "master"'
        assert fix in found[logging][0]
        run(service, "postgres", fix)
        move.reach("cancelled", stage="end")
        assert preflight.run(move.transfer()).obstacles == []


@pytest.mark.long
def test_a_trigger_that_cannot_be_silenced_does_not_run_into_the_fence(local: Server, directory: Path) -> None:
    """The trigger appears after the start, so the import must end in spite of it."""
    with managed(14) as service:
        shop = new_shop(service, ITEMS)
        move = Move.of(local, service, directory, shop)
        move.reach("ready")
        log_ddl(service, shop, "ENABLE")
        switch(move)
        move.reach("done", stage="confirm")
        assert run(local, shop, "TABLE items") == [(1,)]


@pytest.mark.long
def test_state_in_tables_is_taken_over(local: Server, directory: Path) -> None:
    """Commit 01e084f5 kept the source's state in a table, and replicated a table of marks."""
    with managed(18) as service:
        shop = new_shop(local, ITEMS)
        move = Move.of(local, service, directory, shop, direction="export")
        move.reach("ready")
        (link,) = move.transfer().links()
        values = link.source.storage().starting_with("") | {"password": "earlier secret"}
        link.source.drop_state()
        link.source.create_state()
        link.source.storage().put(values)
        for side in (link.target, link.source):
            side.run("CREATE TABLE {name}.marks (id int PRIMARY KEY, mark bigint NOT NULL)")
        link.source.run("ALTER PUBLICATION {name} ADD TABLE {name}.marks; INSERT INTO {name}.marks VALUES (1, 1)")
        replication.refresh(link)
        link.close()
        switch(move)
        assert not [report for report in move.reports if "started again" in report.message]
        assert run(local, shop, "SELECT 1 FROM pg_proc WHERE prosrc ~ 'earlier secret'") == []
        move.reach("done", stage="confirm")
        assert run(local, shop, "SELECT 1 FROM pg_tables WHERE schemaname ~ '^pgherd'") == traces(service, shop) == []
        assert run(local, "postgres", "SELECT rolname FROM pg_roles WHERE rolname ~ '^pgherd'") == []
