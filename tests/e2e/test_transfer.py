"""``docs/import.md`` with the operator: a database moves in and out again while a client writes."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from clusters import Cluster
from e2e.test_move_here import secret
from e2e.test_standbys import command
from platforms import Platform, eventually
from postgresql_server import Server
from transfer.servers import PASSWORD, Shop, managed, new_shop, run, traces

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
    with managed(18) as service:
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
