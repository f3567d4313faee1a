"""A token is valid only if the issuer created it recently, for this console and for this sign-in."""

from __future__ import annotations

import base64
import hmac
import json
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest
from aiohttp import web
from joserfc import jwt
from joserfc.jwk import RSAKey
from starlette.requests import Request

from pgherd.errors import Forbidden, PgherdError
from pgherd.ui.sign_in.issuer import Client, Issuer

pytestmark = pytest.mark.system

CONSOLE = "console"
Claims = dict[str, Any]


@dataclass
class Dishonest:
    """An issuer that returns whatever a test chooses. ``sign`` builds the token from the claims."""

    key: RSAKey = field(default_factory=lambda: RSAKey.generate_key(2048, {"kid": "a"}))
    url: str = ""
    called: str = ""
    answer: dict[str, Any] = field(default_factory=dict)
    more: dict[str, Any] = field(default_factory=dict)
    asked: dict[str, str] = field(default_factory=dict)

    def token(self, claims: Claims) -> str:
        return jwt.encode({"alg": "RS256", "kid": "a"}, claims, self.key)

    def claims(self, nonce: str) -> Claims:
        now = int(time.time())
        about = {"iss": self.url, "aud": CONSOLE, "sub": "1", "email": "ann@example.org"}
        return {**about, "nonce": nonce, "iat": now, "exp": now + 300}

    async def metadata(self, _: web.Request) -> web.Response:
        pages = {"authorization_endpoint": "/auth", "token_endpoint": "/token", "jwks_uri": "/keys"}
        algorithms = ["none", "HS256", "RS256"]
        content = {name: self.url + path for name, path in pages.items()}
        content |= {"issuer": self.called or self.url}
        return web.json_response({**content, "id_token_signing_alg_values_supported": algorithms})

    async def keys(self, _: web.Request) -> web.Response:
        return web.json_response({"keys": [self.key.as_dict(private=False)]})

    async def give(self, request: web.Request) -> web.Response:
        self.asked = {name: str(value) for name, value in (await request.post()).items()}
        return web.json_response({"access_token": "a", "token_type": "Bearer", **self.more, **self.answer})


@pytest.fixture
async def server() -> AsyncIterator[Dishonest]:
    dishonest = Dishonest()
    application = web.Application()
    application.add_routes(
        [
            web.get("/.well-known/openid-configuration", dishonest.metadata),
            web.get("/keys", dishonest.keys),
            web.post("/token", dishonest.give),
        ]
    )
    runner = web.AppRunner(application)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    dishonest.url = "http://{}:{}".format(*runner.addresses[0][:2])
    yield dishonest
    await runner.cleanup()


def visit(query: str, session: dict[str, Any]) -> Request:
    scope = {"type": "http", "method": "GET", "path": "/signed-in", "query_string": query.encode(), "headers": []}
    return Request({**scope, "session": session})


@pytest.fixture
async def arrive(server: Dishonest) -> Callable[..., Any]:
    """Sign in with a token that is made of the nonce."""
    issuer = Issuer(Client(server.url, CONSOLE))

    async def run(token: Callable[[str], str]) -> Any:
        session: dict[str, Any] = {}
        answer = await issuer.begin(visit("", session), "http://console/signed-in")
        asked = {name: values[0] for name, values in parse_qs(urlsplit(answer.headers["location"]).query).items()}
        assert (asked["code_challenge_method"], asked["response_type"]) == ("S256", "code")
        server.answer = {"id_token": token(asked["nonce"])}
        return await issuer.finish(visit(f"code=c&state={asked['state']}", session))

    return run


async def test_a_valid_token(server: Dishonest, arrive: Callable[..., Any]) -> None:
    proof = await arrive(lambda nonce: server.token(server.claims(nonce)))
    assert proof.login("email") == "ann@example.org"
    assert len(server.asked["code_verifier"]) > 40
    assert "ann" not in repr(proof)


@pytest.mark.parametrize(
    "lie",
    [
        {"aud": "another-client"},
        {"aud": ["another-client"], "azp": CONSOLE},
        {"iss": "https://another.example"},
        {"nonce": "of another visit"},
        {"exp": 1_000_000_000},
        {"exp": None},
    ],
    ids=str,
)
async def test_a_token_for_another_purpose_is_refused(
    server: Dishonest, arrive: Callable[..., Any], lie: Claims
) -> None:
    def token(nonce: str) -> str:
        claims = {**server.claims(nonce), **lie}
        return server.token({name: value for name, value in claims.items() if value is not None})

    with pytest.raises(Forbidden):
        await arrive(token)


def signed_by_hand(header: Claims, claims: Claims, secret: bytes) -> str:
    """Sign with the public key as a shared secret, or not at all. A careless verifier accepts both."""

    def encoded(part: bytes) -> str:
        return base64.urlsafe_b64encode(part).rstrip(b"=").decode()

    text = f"{encoded(json.dumps(header).encode())}.{encoded(json.dumps(claims).encode())}"
    return f"{text}.{encoded(hmac.digest(secret, text.encode(), 'sha256')) if secret else ''}"


async def test_a_token_that_the_issuer_did_not_sign(server: Dishonest, arrive: Callable[..., Any]) -> None:
    public, another = server.key.as_pem(private=False), RSAKey.generate_key(2048)
    forged: list[Callable[[Claims], str]] = [
        lambda claims: jwt.encode({"alg": "RS256", "kid": "a"}, claims, another),
        lambda claims: signed_by_hand({"alg": "HS256", "kid": "a"}, claims, public),
        lambda claims: signed_by_hand({"alg": "none", "kid": "a"}, claims, b""),
    ]
    for forge in forged:
        with pytest.raises(Forbidden):
            await arrive(lambda nonce, forge=forge: forge(server.claims(nonce)))


async def test_a_response_to_an_unknown_sign_in(server: Dishonest) -> None:
    server.answer = {"id_token": server.token(server.claims("n"))}
    with pytest.raises(Forbidden):
        await Issuer(Client(server.url, CONSOLE)).finish(visit("code=c&state=s", {}))
    assert server.asked == {}, "the code was not even tried"


async def test_an_issuer_with_another_name_is_refused(server: Dishonest) -> None:
    server.called = "https://another.example"
    with pytest.raises(PgherdError, match="calls itself"):
        await Issuer(Client(server.url, CONSOLE)).begin(visit("", {}), "http://console/signed-in")


async def test_a_renewal_is_for_the_same_person(server: Dishonest, arrive: Callable[..., Any]) -> None:
    issuer = Issuer(Client(server.url, CONSOLE))
    assert await issuer.renew(await arrive(lambda nonce: server.token(server.claims(nonce)))) is None
    server.more = {"refresh_token": "again"}
    proof = await arrive(lambda nonce: server.token(server.claims(nonce)))

    later = {**server.claims(""), "exp": int(time.time()) + 900}
    server.answer = {"id_token": server.token(later)}
    renewed = await issuer.renew(proof)
    assert renewed is not None
    assert (renewed.until, server.asked["refresh_token"]) == (later["exp"], "again")
    server.answer = {"id_token": server.token({**later, "sub": "2"})}
    with pytest.raises(Forbidden):
        await issuer.renew(proof)
