"""A team's member logs in with a token, through PostgreSQL's own PAM, in the image that has it."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.pgherd_instance.api_server import ApiServer
from tests.support.servers.token_provider import PEOPLE, Provider, token_provider
from tests.system.images.conftest import current
from tests.system.images.containers import Container
from tests.system.images.postgres_pods import ENTRYPOINT, RESTRICTED, for_group, lives, pod, sql


@pytest.fixture(scope="module")
def provider(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Provider]:
    folder = tmp_path_factory.mktemp("provider")
    folder.chmod(0o755)
    with token_provider(folder) as provider:
        provider.authorities.chmod(0o644)
        yield provider


@pytest.fixture(scope="module")
def with_pam() -> Iterator[Path]:
    with current("postgres-debian") as root:
        yield root


@pytest.fixture
def server(api: ApiServer, with_pam: Path, provider: Provider, tmp_path: Path) -> Iterator[Container]:
    volume = tmp_path / "volume"
    volume.mkdir()
    for_group(volume, 103)
    with pod(api, with_pam, tmp_path / "pod", RESTRICTED, volume) as container:
        container.environment = {
            **container.environment,
            "PAM_OAUTH2": provider.configuration,
            "HUMAN_ROLE": "zalandos",
            "SSL_CERT_FILE": "/home/postgres/pgdata/authorities",
        }
        (volume / "authorities").write_bytes(provider.authorities.read_bytes())
        container.start(*ENTRYPOINT)
        lives(container)
        sql(container, "CREATE ROLE zalandos", "CREATE ROLE mira LOGIN IN ROLE zalandos", "CREATE ROLE app LOGIN")
        yield container


def refusal(container: Container, role: str, token: str) -> str:
    """Return psql's error, or '' if it logs in as the expected role."""
    host = container.environment["POD_IP"]
    address = f"host={host} user={role} dbname=postgres sslmode=require"
    command = ("env", f"PGPASSWORD={token}", "psql", "-XAtq", address, "-c", "SELECT session_user")
    try:
        assert container.exec(*command) == role
    except subprocess.CalledProcessError as error:
        return str(error.stderr)
    return ""


def test_a_token_is_a_members_password(server: Container) -> None:
    employee, program = PEOPLE
    assert refusal(server, "mira", employee) == ""
    assert 'PAM authentication failed for user "mira"' in refusal(server, "mira", program)
    assert 'PAM authentication failed for user "mira"' in refusal(server, "mira", "guessed")
    assert 'password authentication failed for user "app"' in refusal(server, "app", employee)
    log = server.exec("sh", "-c", "cat $PGLOG/*")
    assert "login of role 'mira' by token refused: the token's realm is not /employees" in log
    assert "today" not in log
