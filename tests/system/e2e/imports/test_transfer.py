"""``docs/import.md`` with the operator: a database moves in and out again while a client writes."""

from __future__ import annotations

import base64
import json
import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.pgherd.api.scripts import program
from tests.pgherd_instance.jobs.transfer.servers import IN_URL, PASSWORD, Shop, managed, new_shop, run, traces
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import CURRENT_IMAGE, PINNED_IMAGE
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.servers.composites import COMPOSITES, CONTENT
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, binaries, current, running_server
from tests.system.e2e.commands import command, done
from tests.system.e2e.role_secrets import secret

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]


def test_a_database_moves_in_and_out(
    shared: Platform, new_cluster: Callable[[], Cluster], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    cluster = new_cluster()
    secret(cluster, "app", PASSWORD)
    cluster.create(
        users={"app": []}, databases={}, postgresql={"version": "18", "parameters": {"wal_level": "logical"}}
    )
    cluster.wait_settled(members=2)
    here = Server(18, cluster.service_address(), 5432, Path())
    with managed(18, listen_addresses=shared.own_address) as service:
        shop, url = new_shop(service), f"postgresql://master@{service.host}:{service.port}"
        with Shop(shop, service, here) as client:
            assert "ready to switch" in command(shared, "import", cluster.name, "--from", url)
            assert "cancelled" in command(shared, "import", cluster.name, "--cancel")
            assert traces(service, shop) == []

            command(shared, "import", cluster.name, "--from", url)
            seen = json.dumps([cluster.resource, cluster.pods(), shared.api.get(f"{cluster.core}/events")])
            assert "s3cret" not in seen + str(cluster.ask("SELECT subconninfo FROM pg_subscription"))
            previous = cluster.primary()
            shared.api.call("DELETE", f"{cluster.core}/pods/{previous}")
            eventually(lambda: cluster.primary() not in ("", previous), "the replica takes over")
            assert "takes the writes" in command(shared, "import", cluster.name, "--switch")
            client.progress()
            command(shared, "import", cluster.name, "--confirm")
            assert shared.api.find(f"{cluster.core}/secrets/{cluster.name}-import") is None
        client.assert_complete(here)

        run(service, "postgres", f"DROP DATABASE {shop}")
        cluster.wait_settled(members=2)
        with Shop(shop, here, service, first=10**6) as later:
            command(shared, "export", cluster.name, "--to", url, "--address", f"{here.host}:5432", "-d", shop)
            command(shared, "switchover", cluster.name)
            assert "takes the writes" in command(shared, "export", cluster.name, "--switch")
            later.progress()
            command(shared, "export", cluster.name, "--confirm")
        later.acknowledged |= client.acknowledged
        later.assert_complete(service)
        assert traces(service, shop) == []
        assert cluster.ask("SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'") == 0


@pytest.mark.needs("folders")
@pytest.mark.parametrize(("major", "image"), [(15, PINNED_IMAGE), (17, CURRENT_IMAGE)])
def test_composite_values_of_a_current_server_are_imported_reloaded_and_exported(
    shared: Platform,
    new_cluster: Callable[[], Cluster],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    major: int,
    image: str,
) -> None:
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    with managed(major, current(major) / "bin", listen_addresses=shared.own_address) as service:
        run(service, "postgres", "ALTER ROLE master SUPERUSER")  # needed to subscribe before version 16
        shop = new_shop(service, COMPOSITES)
        expected = run(service, shop, CONTENT)
        cluster = new_cluster()
        secret(cluster, "app", PASSWORD)
        server = {"version": str(major), "parameters": {"wal_level": "logical"}}
        cluster.create(numberOfInstances=1, dockerImage=image, users={"app": []}, databases={}, postgresql=server)
        cluster.wait_settled(members=1)
        url = f"postgresql://master@{service.host}:{service.port}"
        for step in (("--from", url), ("--switch",), ("--confirm",)):
            command(shared, "import", cluster.name, *step)

        file = ("-d", shop, "-f", str(tmp_path / "shop.sql.gz"))
        done(shared, "dump", cluster.name, *file)
        command(shared, "load", cluster.name, *file, "--replace")

        run(service, "postgres", f"DROP DATABASE {shop}")
        start = ("--to", url, "--address", f"{cluster.service_address()}:5432", "-d", shop)
        for step in (start, ("--switch",), ("--confirm",)):
            command(shared, "export", cluster.name, *step)
        assert run(service, shop, CONTENT) == expected


def test_a_new_cluster_and_its_application_follow_the_writes(
    shared: Platform, new_cluster: Callable[[], Cluster], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    cluster, api = new_cluster(), shared.api

    def values(name: str) -> dict[str, str]:
        data = api.get(f"{cluster.core}/secrets/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    with managed(18, listen_addresses=shared.own_address) as service:
        shop, place = new_shop(service), f"{service.host}:{service.port}"
        old = {"URL": f"postgresql://app:{IN_URL}@{place}/{shop}"}
        for name in (ours := f"{cluster.name}-app", unlabelled := f"{cluster.name}-other"):
            api.call("POST", f"{cluster.core}/secrets", {"metadata": {"name": name}, "stringData": old})
        start = ("import", cluster.name, "--from", f"postgresql://master@{place}", "--app-secret", ours)
        assert f"keys of Secret {ours} at {cluster.name}." in command(shared, *start, "--check")
        assert api.find(cluster.path) is None

        with pytest.raises(AssertionError, match=r"for the way back: .* cannot subscribe: .* correct --address"):
            command(shared, *start, "--way-back", "--address", "127.0.0.1:1")
        here = Server(18, cluster.service_address(), 5432, Path())
        with Shop(shop, service, here) as client:
            command(shared, "import", cluster.name, "--switch", "--address", f"{here.host}:5432")
            assert values(ours)["URL"] == old["URL"].replace(place, f"{cluster.name}.{api.namespace}.svc:5432")
            assert values(unlabelled) == old
            client.progress()
            command(shared, "import", cluster.name, "--back")
            client.progress()
        client.assert_complete(service)
        assert values(ours) == old
        assert "s3cret" not in json.dumps([cluster.resource, cluster.pods(), api.get(f"{cluster.core}/events")])


def test_a_deletion_frees_the_source_and_does_not_wait_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    with platform({"kubernetes": {"enable_finalizers": False}}) as own:
        own.operator.start()
        first, second = (Cluster(own.api, name).create(numberOfInstances=1) for name in ("acid-one", "acid-two"))
        with managed(18, listen_addresses=own.own_address) as service:
            for cluster in (first, second):
                cluster.wait_settled(members=1)
                shop = new_shop(service)
                command(
                    own, "import", cluster.name, "--from", f"postgresql://master@{service.host}:{service.port}/{shop}"
                )
            own.api.call("DELETE", f"{second.core}/secrets/{second.name}-import")
            own.api.call("DELETE", second.path)
            eventually(lambda: own.api.find(second.path) is None, "the cluster is deleted")
            assert traces(service, shop) == []
        own.api.call("DELETE", first.path)
        eventually(lambda: own.api.find(first.path) is None, "the cluster is deleted without its source")
        eventually(lambda: "cannot clean up the other" in str(own.api.get(f"{first.core}/events")), "an event warns")


def test_the_printed_steps_create_a_standby(
    shared: Platform, new_cluster: Callable[[], Cluster], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PGPASSWORD", SUPERUSER_PASSWORD.reveal())
    cluster = new_cluster()
    with running_server(18, {"max_connections": "150", "listen_addresses": shared.own_address}) as server:
        run(server, "postgres", "CREATE TABLE customer AS SELECT generate_series(1, 1000) AS number")
        for file in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):  # Debian keeps them outside the data directory
            (server.log.with_name("data") / file).unlink()
        url = f"postgresql://postgres@{server.host}:{server.port}"
        steps = command(shared, "import", cluster.name, "--from", url, "--method", "standby")
        path = f"{program('kubectl').parent}:{binaries(18)}/bin:{os.environ['PATH']}"
        variables = {**os.environ, "PATH": path, "KUBECONFIG": str(shared.kubeconfig)}
        subprocess.run(["sh", "-ec", steps], env=variables, check=True, timeout=300)
        cluster.wait_settled(members=2)
        run(server, "postgres", "INSERT INTO customer VALUES (1001)")
    assert "accepts writes" in command(shared, *steps.split()[-2:])
    assert cluster.ask("SELECT count(*) FROM customer") == 1001
