"""The pods' passwords on real servers are set if they differ, and left alone otherwise."""

from __future__ import annotations

from collections.abc import Iterator

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from pgherd_instance.config.environment import Role
from pgherd_instance.postgres import passwords
from pgjobs import scram
from tests.support.servers.postgresql_server import Server, running_server

pytestmark = pytest.mark.xdist_group("instance-passwords")


@pytest.fixture(scope="module", params=[14, 18])
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    with running_server(request.param) as server:
        yield server


def conninfo(server: Server, user: str, password: str) -> str:
    address = server.address("postgres")
    return make_conninfo(host=address.host, port=address.port, user=user, password=password, dbname="postgres")


@pytest.mark.system
@pytest.mark.parametrize("method", ["scram-sha-256", "md5"])
def test_passwords_are_kept(server: Server, method: str) -> None:
    admin = conninfo(server, "postgres", server.address().password.reveal())
    standby, previous = Role("standby", "näw 'pass' word"), "former"
    with psycopg.connect(admin, autocommit=True) as session:

        def stored() -> str:
            row = session.execute("SELECT rolpassword FROM pg_authid WHERE rolname = 'standby'").fetchone()
            return str(row[0]) if row else ""

        session.execute(f"SET password_encryption = '{method}'")
        session.execute("DROP ROLE IF EXISTS standby")
        for statement in (
            "SELECT 'it is missing'",
            f"ALTER ROLE standby PASSWORD '{previous}'",
            "ALTER ROLE standby PASSWORD NULL",
        ):
            session.execute(statement)
            passwords.keep(admin, [standby])
            with psycopg.connect(conninfo(server, "standby", standby.password)) as own:
                assert own.execute("SELECT rolreplication FROM pg_roles WHERE rolname = user").fetchone() == (True,)
            before = stored()
            passwords.keep(admin, [standby])
            assert stored() == before, "what fits is left alone"
        with pytest.raises(psycopg.OperationalError):
            psycopg.connect(conninfo(server, "standby", previous)).close()


@pytest.mark.system
@pytest.mark.parametrize("password", ["cafe\u0301", "no\u00a0break"])
def test_a_password_that_postgresql_normalizes_is_not_set_again(server: Server, password: str) -> None:
    admin = conninfo(server, "postgres", server.address().password.reveal())
    query = "SELECT rolpassword FROM pg_authid WHERE rolname = 'normalized'"
    with psycopg.connect(admin, autocommit=True) as session:
        passwords.keep(admin, [Role("normalized", password)])
        first = session.execute(query).fetchall()
        passwords.keep(admin, [Role("normalized", password)])
        assert first[0][0].startswith("SCRAM-SHA-256$")
        assert session.execute(query).fetchall() == first


@pytest.mark.system
@pytest.mark.parametrize("method", ["scram-sha-256", "md5"])
def test_verifiers_from_the_server_match(server: Server, method: str) -> None:
    admin = conninfo(server, "postgres", server.address().password.reveal())
    with psycopg.connect(admin, autocommit=True) as session:
        session.execute(f"SET password_encryption = '{method}'")
        session.execute("DROP ROLE IF EXISTS made; CREATE ROLE made PASSWORD 'word'")
        row = session.execute("SELECT rolpassword FROM pg_authid WHERE rolname = 'made'").fetchone()
    assert row
    assert scram.matches(row[0], "made", "word")
    assert not scram.matches(row[0], "made", "other")


@pytest.mark.parametrize(
    "stored", ["", "plain", "SCRAM-SHA-256$x:y$z:w", "SCRAM-SHA-256$4096:c2FsdA==$AA==:AA==", "md5"]
)
def test_an_unreadable_verifier_does_not_match(stored: str) -> None:
    assert not scram.matches(stored, "a", "b")
