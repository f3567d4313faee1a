"""A rotation that is interrupted at any call or statement completes, and never locks a client out.

The operator, localkube's API server and PostgreSQL are real. A client continuously logs in with the Secret's content.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import ssl
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest

from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, running_server
from tests.support.suite.tiers import is_exhaustive
from tests.system.crash.database import KEEPER, Gate
from tests.system.crash.deaths import effect_at
from tests.system.crash.stage import NAME, Run, Stage, stage

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("crash-rotation")]

SECRET = "{}.acid-demo.credentials.postgresql.acid.zalan.do"


@dataclass(frozen=True)
class Case:
    """One kind of rotation. With ``keeps``, the role keeps its name and its previous password stops working."""

    spec: str
    role: str
    keeps: bool


CASES = {
    "new login": Case("usersWithSecretRotation", "app", keeps=False),
    "in place": Case("usersWithInPlaceSecretRotation", "app", keeps=True),
    "superuser": Case("usersWithSecretRotation", "postgres", keeps=True),
}


@pytest.fixture(scope="module")
def gate(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Gate]:
    with running_server(18, {"log_statement": "none"}, tls=True) as server:
        data = next(server.log.parent.glob("data"))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(data / "server.crt", data / "server.key")
        made = Gate(server, tls)
        with psycopg.connect(**made.login("postgres", SUPERUSER_PASSWORD.reveal()), autocommit=True) as session:  # type: ignore[arg-type]
            session.execute(f"CREATE ROLE {KEEPER} SUPERUSER LOGIN PASSWORD '{KEEPER}'")
        yield made


@pytest.fixture
async def platform(tmp_path: Path, gate: Gate) -> AsyncIterator[Stage]:
    async with stage(tmp_path) as made:
        made.kubelet.database = gate
        yield made


def credential(run: Run, role: str) -> dict[str, str]:
    secret = run.find("secrets", SECRET.format(role))
    assert secret is not None
    return {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}


async def logs_in(gate: Gate, held: dict[str, str]) -> bool:
    try:
        session = await psycopg.AsyncConnection.connect(**gate.login(held["username"], held["password"]))  # type: ignore[arg-type]
    except psycopg.OperationalError:
        return False
    await session.close()
    return True


async def watch(run: Run, gate: Gate, role: str, refused: list[str]) -> None:
    """A client that reads the Secret before each login."""
    while True:
        held = credential(run, role)
        if not await logs_in(gate, held) and held["username"] == credential(run, role)["username"]:
            refused.append(held["username"])
        await asyncio.sleep(0.01)


async def rotate(platform: Stage, gate: Gate, case: Case, at: int = 0) -> list[str]:
    """Rotate the password of a settled cluster. The operator dies before effect ``at``."""
    gate.clean()
    run = platform.run(enable_database_access=True)
    known = {"username": "postgres", "password": SUPERUSER_PASSWORD.reveal()}
    labels = {"application": "spilo", "cluster-name": NAME}
    data = {key: base64.b64encode(value.encode()).decode() for key, value in known.items()}
    body = {"metadata": {"name": SECRET.format("postgres"), "namespace": run.namespace, "labels": labels}, "data": data}
    platform.cluster.api.create("secrets", body)
    run.create(**{case.spec: [case.role]})
    await run.operate(run.settled)
    previous = credential(run, case.role)
    run.ask("Rotate")
    refused: list[str] = []
    client = asyncio.create_task(watch(run, gate, case.role, refused))
    effects = await run.operate(_done(run), "dies before" if at else "", at)
    client.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await client
    place = f"{case} before {at}: {effect_at(effects, at)}"
    present = credential(run, case.role)
    assert [key for key in present if key.startswith("next")] == ["nextRotation"], place
    assert f"//{present['username']}:{present['password']}@" in present["uri"], place
    assert present["password"] != previous["password"], place
    assert (present["username"] == previous["username"]) is case.keeps, place
    assert await logs_in(gate, present), place
    assert await logs_in(gate, previous) is not case.keeps, place
    assert case.keeps or not refused, place
    run.forget()
    return effects


def _done(run: Run) -> Callable[[], bool]:
    flag = "zalando-postgres-operator-rolling-update-required"

    def done() -> bool:
        flagged = any(flag in (pod["metadata"].get("annotations") or {}) for pod in run.list("pods"))
        return run.settled() and not flagged and run.operation()["phase"] == "Succeeded"

    return done


@pytest.mark.sampled
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("name", CASES)
async def test_a_rotation_that_is_interrupted_anywhere(platform: Stage, gate: Gate, name: str) -> None:
    effects = await rotate(platform, gate, CASES[name])
    statements = [number for number, effect in enumerate(effects, 1) if effect.isupper() or effect[:5].isupper()]
    assert statements, effects
    for at in range(1, len(effects) + 1) if is_exhaustive() else (statements[-1],):
        await rotate(platform, gate, CASES[name], at)
