"""How the operator verifies a database whose certificate comes from the manifest."""

from __future__ import annotations

import subprocess
import time
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from pgherd.api.manifest.server import Tls
from pgherd.certificates import AUTHORITY, Pair, make_pair, server_extensions
from pgherd.desired.server_certificate import server_tls
from pgherd.errors import Fault
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.secret import Secret
from pgherd.observe.server_identity import expiry, identity
from tests.pgherd.desired.contexts import context, manifest

DAY = timedelta(days=1)


def told(hosts: list[str], authority: Pair, pair: Pair, **tls: Any) -> ServerIdentity | Fault | None:
    secret = {"tls.crt": Secret(pair.certificate), "tls.key": pair.key, "ca.crt": Secret(authority.certificate)}
    return identity("acid-shop", Tls(secretName="t", **{"caFile": "ca.crt", **tls}), secret, secret)


async def test_the_name_comes_from_the_certificate() -> None:
    authority = await make_pair("authority", AUTHORITY, DAY)
    for host, name in (("db.example.org", "db.example.org"), ("*.example.org", "acid-shop.example.org")):
        pair = await make_pair("ignored", server_extensions([host]), DAY, authority)
        assert told([host], authority, pair) == ServerIdentity(name, authority.certificate)
        assert told([host], authority, pair, caFile="/tls/ca.crt") == ServerIdentity(name, authority.certificate)
        assert told([host], authority, pair, caFile=None) is None
        assert told([host], authority, pair, caFile="/elsewhere/ca.crt") is None
    bare = await make_pair("db.example.org", {}, DAY, authority)
    assert told([], authority, bare) == ServerIdentity("db.example.org", authority.certificate)


@pytest.mark.parametrize("own", [True, False])
async def test_an_authority_that_does_not_verify_it_is_reported_and_not_enforced(own: bool) -> None:
    authority = await make_pair("authority", AUTHORITY, DAY)
    other = authority if own else await make_pair("authority", AUTHORITY, DAY)
    usage = {"extendedKeyUsage": "clientAuth" if own else "serverAuth"}
    pair = await make_pair("db", {**server_extensions(["db"]), **usage}, DAY, authority)
    fault = told(["db"], other, pair)
    assert isinstance(fault, Fault)
    assert fault.path == "spec.tls.caFile"
    assert "PRIVATE" not in str(fault)


async def test_the_expiry_of_a_certificate_is_known_for_any_signer_and_after_it_passed(tmp_path: Path) -> None:
    authority = await make_pair("authority", AUTHORITY, DAY)
    signed = await make_pair("db", server_extensions(["db"]), 7 * DAY, authority)
    for pair in (signed, await make_pair("db", server_extensions(["db"]), 7 * DAY)):
        assert _ends(pair) == pytest.approx(time.time() + 7 * 86400, abs=600)
    assert _ends(_expired(signed, tmp_path)) == 1577934245  # 2020-01-02T03:04:05Z
    assert _ends(Pair("no certificate", signed.key)) is None
    assert expiry(Tls(secretName="t"), {}, {}) is None


async def test_the_expiry_covers_the_ca_that_pgherd_has_made():
    authority = await make_pair("authority", AUTHORITY, DAY)
    pair = await make_pair("db", server_extensions(["db"]), 90 * DAY, authority)
    secret = {"tls.crt": Secret(pair.certificate), "tls.key": pair.key, "ca.crt": Secret(authority.certificate)}
    ctx = context(manifest(enableServerCertificate=True))
    tls = server_tls(ctx.postgresql, ctx.config)
    assert expiry(tls, secret, secret) == pytest.approx(time.time() + 86400, abs=600)


async def test_the_expiry_is_the_earliest_in_the_chain() -> None:
    authority, unrelated = await make_pair("ours", AUTHORITY, 3 * DAY), await make_pair("other", AUTHORITY, DAY)
    previous = await make_pair("ours", AUTHORITY, 2 * DAY)
    signed = await make_pair("db", server_extensions(["db"]), 90 * DAY, authority)
    soon = pytest.approx(time.time() + 3 * 86400, abs=600)
    assert _ends(signed, unrelated.certificate + authority.certificate + previous.certificate) == soon
    assert _ends(Pair(signed.certificate + authority.certificate, signed.key)) == soon
    assert _ends(signed, "no certificate") == pytest.approx(time.time() + 90 * 86400, abs=600)


def _expired(pair: Pair, folder: Path) -> Pair:
    """Return an expired certificate for the same key. Only ``openssl ca`` can create one."""
    (folder / "index").touch()
    (folder / "serial").write_text("01\n")
    (folder / "key").write_text(pair.key.reveal())
    settings = ("database=index", "serial=serial", "new_certs_dir=.", "default_md=sha256", "policy=any")
    lines = ("[ca]", "default_ca=own", "[own]", *settings, "[any]", "commonName=supplied", "")
    (folder / "settings").write_text("\n".join(lines))
    for command in (
        "openssl req -new -key key -subj /CN=db -out request",
        "openssl ca -batch -notext -selfsign -config settings -keyfile key -in request -out certificate"
        " -startdate 20200101000000Z -enddate 20200102030405Z",
    ):
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
    return Pair((folder / "certificate").read_text(), pair.key)


def _ends(pair: Pair, bundle: str = "") -> float | None:
    return expiry(
        Tls(secretName="t"), {"tls.crt": Secret(pair.certificate), "tls.key": pair.key}, {"ca.crt": Secret(bundle)}
    )
