"""Each example client reports the true outcome of a COMMIT whose answer is lost, directly and through PgBouncer."""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass

import pytest

from tests.support.clients.example_clients import build
from tests.support.kube.api_client import eventually
from tests.support.servers.pgbouncer_server import running_pgbouncer
from tests.system.lost_commit.relay import SECONDS, Commit, Relay
from tests.system.lost_commit.shop import ask, running_shop, running_standby

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("lost-commit")]

POOLER = {"pool_mode": "transaction", "auth_type": "trust", "server_login_retry": "1", "max_prepared_statements": "20"}


@dataclass(frozen=True)
class Order:
    """A running client, and its COMMIT."""

    process: subprocess.Popen[str]
    commit: Commit

    def verdict(self) -> str:
        return self.process.communicate(timeout=SECONDS)[0].strip()


@dataclass(frozen=True)
class Route:
    """The client connects to ``network``, which leads to ``service``, directly or through PgBouncer."""

    network: Relay
    service: Relay
    command: list[str]
    stack: ExitStack

    def order(self, name: str) -> Order:
        place = f"postgresql://127.0.0.1:{self.network.port}/shop?user=clerk&sslmode=disable"
        place = f"jdbc:{place}" if self.command[0] == "java" else place
        command = [*self.command, place, f"INSERT INTO orders VALUES ('{name}')"]
        process = self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.stack.callback(process.kill)
        return Order(process, self.network.caught())

    def wait_for_questions(self) -> None:
        """Wait until a client has asked once without a final answer."""
        before = self.network.connections
        eventually(lambda: self.network.connections >= before + 2, "the client asks again")


@pytest.fixture(
    scope="module", params=["python", *(pytest.param(name, marks=pytest.mark.long) for name in ("java", "go"))]
)
def command(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    return build(request.param, tmp_path_factory.mktemp("example"))


@pytest.fixture(params=["direct", pytest.param("pooled", marks=pytest.mark.long)])
def route_to(request: pytest.FixtureRequest, command: list[str]) -> Iterator[Callable[[int], Route]]:
    with ExitStack() as stack:

        def route(port: int) -> Route:
            service = stack.enter_context(closing(Relay(port)))
            entry = service.port
            if request.param == "pooled":
                sections = {"databases": {"shop": f"host=127.0.0.1 port={entry}"}, "pgbouncer": POOLER}
                _, entry = stack.enter_context(running_pgbouncer(sections, '"clerk" ""\n'))
            return Route(stack.enter_context(closing(Relay(entry, catches=True))), service, command, stack)

        yield route


def orders(port: int) -> list[str]:
    return list(ask(port, "SELECT array_agg(name ORDER BY name) FROM orders"))


def test_the_verdict_is_true_before_and_after_a_failover(route_to: Callable[[int], Route]) -> None:
    with running_shop() as primary, running_standby(primary) as standby:
        route = route_to(primary.port)

        order = route.order("answer lost")
        order.commit.deliver()
        order.commit.disconnect_client()
        assert order.verdict() == "committed"

        order = route.order("request lost")
        order.commit.drop()
        order.commit.disconnect_client()
        assert order.verdict() == "aborted"

        order = route.order("late")
        order.commit.disconnect_client()
        route.wait_for_questions()
        order.commit.deliver()
        assert order.verdict() == "committed"
        assert orders(primary.port) == ["answer lost", "late"]

        replicated = route.order("replicated")
        replicated.commit.deliver()
        standby.catch_up()
        standby.follow(streams=False)
        lost = route.order("not replicated")
        lost.commit.deliver()
        xid = ask(primary.port, "SELECT xmin::text FROM orders WHERE name = 'not replicated'")

        # The client first reaches a server that is not promoted yet.
        route.service.target = standby.port
        standby.stop_primary()
        replicated.commit.disconnect_client()
        route.wait_for_questions()
        standby.promote()
        assert replicated.verdict() == "committed"

        while ask(standby.port, "SELECT txid_current()") < int(xid):
            pass
        assert ask(standby.port, "SELECT pg_xact_status(%s::xid8)", xid) == "committed", "the ID was used again"
        lost.commit.disconnect_client()
        assert lost.verdict() == "aborted"
        assert orders(standby.port) == ["answer lost", "late", "replicated"]
