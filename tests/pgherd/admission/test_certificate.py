"""The webhook's certificate: a client that trusts the published CA bundle can connect, also across a renewal."""

from __future__ import annotations

import asyncio
import ssl
from datetime import UTC, datetime, timedelta

import pytest

from pgherd.admission.certificate import Certificate, make, stored, use
from pgherd.admission.webhook import hosts_of
from pgherd.errors import LocalError
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.secret import Secret

HOSTS = ["pgherd.herd.svc", "127.0.0.1"]


async def connects(server: ssl.SSLContext, trusted: str, name: str) -> bool:
    """True if a client that trusts only this bundle can connect."""
    listening = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0, ssl=server)
    port = listening.sockets[0].getsockname()[1]
    client = ssl.create_default_context(cadata=trusted)
    try:
        _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=client, server_hostname=name)
    except ssl.SSLCertVerificationError:
        return False
    finally:
        listening.close()
    writer.close()
    return True


async def test_a_renewal_interrupts_no_client() -> None:
    first = await make(HOSTS)
    second = await make(HOSTS, first)
    server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    use(server, first)
    for name in HOSTS:
        assert await connects(server, first.authorities, name)
    assert await connects(server, second.authorities, HOSTS[0]), "an operator that has not heard of the new one"
    assert not await connects(server, first.authorities, "pgherd.other.svc")
    use(server, second)
    assert await connects(server, second.authorities, HOSTS[0])
    assert not await connects(server, first.authorities, HOSTS[0])


async def test_the_certificate_is_stored_in_a_secret_and_renewed_in_time() -> None:
    made = await make(HOSTS)
    manifest = made.manifest("herd", "pgherd-webhook")
    metadata = Metadata(name="pgherd-webhook", annotations=manifest["metadata"]["annotations"])
    data = {key: value if isinstance(value, Secret) else Secret(value) for key, value in manifest["stringData"].items()}
    assert stored(SecretObject(metadata=metadata, data=data)) == made
    now = datetime.now(UTC)
    assert not made.is_due(HOSTS, now + timedelta(days=239))
    assert made.is_due(HOSTS, now + timedelta(days=241))
    assert made.is_due(["another.herd.svc"], now)
    assert "PRIVATE" not in repr(made)


def test_the_certificate_covers_the_names_that_the_api_server_uses() -> None:
    service = {"clientConfig": {"service": {"name": "pgherd", "namespace": "herd", "port": 443}}}
    assert hosts_of({"webhooks": [service, service]}) == ["pgherd.herd.svc"]
    assert hosts_of({"webhooks": [{"clientConfig": {"url": "https://127.0.0.1:9443/validate"}}]}) == ["127.0.0.1"]


def test_an_invalid_certificate_is_refused_without_being_shown() -> None:
    server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    with pytest.raises(LocalError, match="cannot be used") as refusal:
        use(server, Certificate("nothing", Secret("confidential"), "nothing"))
    assert "confidential" not in str(refusal.value)
    assert stored(SecretObject(data={"tls.crt": Secret("x")})) is None
