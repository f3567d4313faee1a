"""The connection keys of a role's Secret follow its login, and never replace a value of the user."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path
from typing import Any

import msgspec
import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from pgherd.facts.objects.metadata import OwnerReference
from pgherd.facts.secret import Secret
from pgherd.forecast.effects import take_effect
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.simulated_secrets import change, keys, live, running
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server

HOST = "acid-demo.pg-demo.svc"
URIS = ("uri", "jdbc-uri", "libpq-uri", "jdbc-timeout-uri", "node-uri", "asyncpg-uri")
LOGIN = {"username": "app", "password": "secret"}


def written(world: World, data: dict[str, str], **fields: Any) -> dict[str, str]:
    """Replace the content of the Secret, and return it after the operator is done."""
    content = {key: Secret(value) for key, value in data.items()}
    world.put("Secret", msgspec.structs.replace(live(world), data=content, **fields))
    forecast = until_settled(world)
    assert not forecast.unforeseen
    assert not [one for one in forecast.steps if one.step.subject.startswith(("Pod/", "StatefulSet/", "Deployment/"))]
    return keys(world)


def test_a_secret_from_before_gets_the_keys() -> None:
    assert written(running(), LOGIN) == LOGIN | {
        "host": HOST,
        "port": "5432",
        "dbname": "shop",
        "uri": f"postgresql://app:secret@{HOST}:5432/shop?sslmode=require",
        "jdbc-uri": f"jdbc:postgresql://{HOST}:5432/shop?user=app&password=secret&sslmode=require",
        "pgpass": f"{HOST}:5432:*:app:secret\n",
        "libpq-uri": f"postgresql://app:secret@{HOST}:5432/shop?sslmode=require"
        "&keepalives_idle=4&keepalives_interval=1&keepalives_count=4&tcp_user_timeout=8000",
        "jdbc-timeout-uri": f"jdbc:postgresql://{HOST}:5432/shop?user=app&password=secret&sslmode=require"
        "&connectTimeout=5&socketTimeout=10&tcpKeepAlive=true",
        "node-uri": f"postgresql://app:secret@{HOST}:5432/shop?sslmode=require&uselibpqcompat=true",
        "asyncpg-uri": f"postgresql+asyncpg://app:secret@{HOST}:5432/shop?ssl=require",
    }


def test_the_verifying_keys_come_and_go_with_the_authority() -> None:
    world = running()
    before = written(world, LOGIN)
    change(world, enableServerCertificate=True)
    verified = {"verified-uri", "verified-jdbc-uri", "verified-asyncpg-uri"}
    recommended = {f"recommended-{driver}uri" for driver in ("", "jdbc-", "node-", "asyncpg-", "pgx-")}
    assert keys(world).keys() - before.keys() == verified | recommended
    options = conninfo_to_dict(keys(world)["recommended-uri"])
    assert (options["sslmode"], options["tcp_user_timeout"]) == ("verify-full", "7000")
    assert keys(world)["verified-uri"].endswith("/shop?sslmode=verify-full&sslrootcert=/etc/pgherd/ca.crt")
    change(world)
    assert keys(world) == before


def test_the_pooler_keys_come_and_go_with_the_pooler() -> None:
    world = running()
    before = written(world, LOGIN)
    change(world, enableConnectionPooler=True)
    pooled = {f"pooler-{key}": before[key] for key in ("host", "port", "pgpass", *URIS)}
    assert keys(world) == before | {key: text.replace("acid-demo", "acid-demo-pooler") for key, text in pooled.items()}
    change(world)
    assert keys(world) == before


def test_the_database_is_one_of_the_role() -> None:
    grants = [{"role": "app", "database": "shop", "privileges": ["CONNECT"]}]
    users = {"app": [], "owner": [], "guest": []}
    world = running(preparedDatabases={"blog": {"defaultUsers": True}}, grants=grants, users=users)
    roles = ("owner", "app", "blog-reader-user", "guest", "postgres")
    assert [keys(world, role)["dbname"] for role in roles] == ["shop", "shop", "blog", "postgres", "postgres"]


def test_only_the_user_changes_the_database() -> None:
    world = running()
    change(world, databases={"archive": "app", "shop": "owner"})
    assert keys(world)["dbname"] == "shop"
    edited = written(world, keys(world) | {"dbname": "archive"})
    assert all(":5432/archive?" in edited[key] for key in URIS)


@pytest.mark.parametrize("field", ["usersWithSecretRotation", "usersWithInPlaceSecretRotation"])
def test_the_keys_match_the_login_after_every_step_of_a_rotation(field: str) -> None:
    world = running(**{field: ["app"]}, enableConnectionPooler=True)
    written(world, keys(world) | LOGIN)
    world.now += timedelta(days=91)
    while steps := plan_cluster(world.cluster).effects:
        for step in steps:
            take_effect(world, step)
            data = keys(world)
            for uri in (conninfo_to_dict(data[key]) for key in ("uri", "pooler-uri", "libpq-uri", "pooler-libpq-uri")):
                assert (uri["user"], uri["password"]) == (data["username"], data["password"])
    assert keys(world)["password"] != "secret"


def test_values_of_the_user_stay() -> None:
    own = {"host": "db.example", "uri": "postgres://db.example/shop", "pooler-host": "pooler.example"}
    assert written(running(), LOGIN | own).items() >= own.items()


def test_uris_with_timeouts_are_added_with_the_next_change_or_on_request() -> None:
    world = running(enableConnectionPooler=True)
    ours = written(world, LOGIN)
    plain = {key: text for key, text in ours.items() if not key.endswith(URIS[2:])}
    assert written(world, plain) == plain, "an update of the operator changes nothing"
    assert written(world, plain | {"dbname": "other"}).keys() == ours.keys()
    assert written(world, {key: text.replace(HOST, "source.other.svc") for key, text in plain.items()}) == ours
    metadata = live(world).metadata
    annotations = {**metadata.annotations, "pgherd.io/connection-keys": "true"}
    assert written(world, plain, metadata=msgspec.structs.replace(metadata, annotations=annotations)) == ours


def test_a_secret_without_the_recommended_keys_gets_them_with_its_next_change() -> None:
    world = running(enableConnectionPooler=True, enableServerCertificate=True)
    ours = keys(world)
    released = {key: text for key, text in ours.items() if "recommended" not in key}
    assert written(world, released) == released != ours, "an update of the operator changes nothing"
    assert written(world, released | {"dbname": "other"}).keys() == ours.keys()


def test_timeouts_of_the_user_stay() -> None:
    world = running()
    edited = {key: text.replace("socketTimeout=10", "socketTimeout=100") for key, text in keys(world).items()}
    assert written(world, edited) == edited


def test_a_secret_that_was_copied_from_another_cluster_leads_to_this_one() -> None:
    world = running()
    ours = written(world, LOGIN)
    assert written(world, {key: text.replace(HOST, "source.other.svc") for key, text in ours.items()}) == ours


@pytest.mark.parametrize("obstacle", ["immutable", "controller", "annotation"])
def test_some_secrets_get_no_keys(obstacle: str) -> None:
    world = running()
    metadata = live(world).metadata
    owners = (OwnerReference(kind="ExternalSecret", controller=True),)
    annotations = {**metadata.annotations, "pgherd.io/connection-keys": "false"}
    fields = {
        "immutable": {"immutable": True},
        "controller": {"metadata": msgspec.structs.replace(metadata, owner_references=owners)},
        "annotation": {"metadata": msgspec.structs.replace(metadata, annotations=annotations)},
    }
    assert written(world, LOGIN, **fields[obstacle]) == LOGIN


@pytest.mark.system
def test_libpq_logs_in_with_any_password(tmp_path: Path) -> None:
    password = "ü:@/?&%20 \\'#"
    data = written(running(), LOGIN | {"password": password, "dbname": "postgres"})
    with running_server(18, tls=True) as server:
        place: dict[str, Any] = {"hostaddr": server.host, "port": server.port}
        with psycopg.connect(**place, user="postgres", password=SUPERUSER_PASSWORD.reveal()) as session:
            session.execute(psycopg.sql.SQL("CREATE USER app PASSWORD {}").format(password))
        file = tmp_path / "pgpass"
        file.touch(0o600)
        file.write_text(data["pgpass"].replace(":5432:", f":{server.port}:"))
        for text in (data["uri"], data["libpq-uri"], f"host={HOST} user=app dbname=postgres passfile={file}"):
            with psycopg.connect(text, **place) as session:
                assert session.info.user == "app"
