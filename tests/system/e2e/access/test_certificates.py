"""The operator and clients can verify a database whose certificate has a known authority."""

from __future__ import annotations

import asyncio
import base64
import socket
import ssl
import struct
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import psycopg
import pytest

from pgherd.certificates import AUTHORITY, make_pair, server_extensions
from pgjobs.keys import RENEW_AFTER
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-life")]

DAY = timedelta(days=1)
SSL_REQUEST = 80877103
"""The first message of a PostgreSQL client that wants TLS."""


async def secret_of(name: str) -> dict[str, str]:
    """A certificate for ``name``, its key, and the authority that has signed it."""
    authority = await make_pair("authority", AUTHORITY, DAY)
    pair = await make_pair(name, server_extensions([name]), DAY, authority)
    return {"tls.crt": pair.certificate, "tls.key": pair.key.reveal(), "ca.crt": authority.certificate}


@pytest.mark.long
def test_a_certificate_of_a_known_authority(
    shared: Platform, new_cluster: Callable[[], Cluster], tmp_path: Path
) -> None:
    cluster = new_cluster()
    host = f"{cluster.name}.example.org"
    files = asyncio.run(secret_of(host))
    data = {name: base64.b64encode(text.encode()).decode() for name, text in files.items()}
    path = f"{cluster.core}/secrets"
    shared.api.call("POST", path, {"metadata": {"name": f"{cluster.name}-tls"}, "data": data})
    try:
        cluster.create(numberOfInstances=1, tls={"secretName": f"{cluster.name}-tls", "caFile": "ca.crt"})
        cluster.wait_settled(members=1)
        (tmp_path / "ca.crt").write_text(files["ca.crt"])
        login = {"user": "foo_user", "password": cluster.password("foo_user"), "dbname": "foo"}
        with psycopg.connect(
            host=host,
            hostaddr=cluster.service_address(),
            sslmode="verify-full",
            sslrootcert=str(tmp_path / "ca.crt"),
            **login,
        ) as session:
            assert session.execute("SELECT current_user::text").fetchone() == ("foo_user",)
        # The operator's work in the database continues, with a verified server.
        cluster.change(users={"zalando": ["superuser", "createdb"], "foo_user": [], "later": []})
        eventually(lambda: cluster.ask("SELECT 1 FROM pg_roles WHERE rolname = 'later'") == 1, "the role is made")
    finally:
        shared.api.call("DELETE", f"{path}/{cluster.name}-tls")


@pytest.mark.long
def test_a_certificate_that_pgherd_creates_and_renews(
    shared: Platform, new_cluster: Callable[[], Cluster], tmp_path: Path
) -> None:
    """Members and poolers serve it. A renewal needs no restart, and clients that trust the authority keep working."""
    cluster = new_cluster()
    cluster.create(numberOfInstances=1, enableServerCertificate=True, enableConnectionPooler=True)
    cluster.wait_settled(members=1)
    path = f"{cluster.core}/secrets/{cluster.name}-certificate"
    authority, pods = tmp_path / "ca.crt", cluster.uids()
    authority.write_bytes(base64.b64decode(shared.api.get(path)["data"]["ca.crt"]))

    def certificate(service: str = "") -> str:
        """Return the server's certificate after verifying it. Raise an error if verification fails."""
        tls = ssl.create_default_context(cafile=authority)
        try:
            with socket.create_connection((cluster.service_address(service), 5432), timeout=10) as plain:
                plain.sendall(struct.pack("!ii", 8, SSL_REQUEST))
                assert plain.recv(1) == b"S"
                with tls.wrap_socket(plain, server_hostname=f"{cluster.name}{service}") as server:
                    return str((server.getpeercert() or {})["serialNumber"])
        except ConnectionError:
            return ""  # not listening yet

    before = eventually(certificate, "the primary proves who it is")
    assert eventually(lambda: certificate("-pooler"), "so does the pooler") == before
    shared.api.merge(path, {"metadata": {"annotations": {RENEW_AFTER: "2026-01-01T00:00:00Z"}}})
    eventually(lambda: certificate() != before, "it has another certificate, of the same authority")
    assert cluster.uids() == pods
