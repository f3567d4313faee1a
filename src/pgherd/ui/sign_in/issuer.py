"""The OpenID Connect authorization code flow with PKCE, using Authlib.

Authlib verifies the state, the nonce and the signature. This module also requires the exact configured issuer, this
client as the audience, and an algorithm that needs the issuer's private key.
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlencode

from authlib.integrations.base_client import MismatchingIssuerError
from authlib.integrations.starlette_client import OAuth, OAuthError
from httpx2 import HTTPError, create_ssl_context
from joserfc.errors import JoseError
from starlette.requests import Request
from starlette.responses import Response

from pgarchive.system.network import trust
from pgherd.errors import Forbidden, PgherdError, Unreachable
from pgherd.facts.secret import Secret

ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA", "Ed25519")
LEEWAY = 10
"""Seconds by which clocks may differ."""

GROUPS = "groups"
EMAIL = "email"


@dataclass(frozen=True)
class IdToken:
    """An id token whose signature and claims were checked. ``refresh`` gets the next one, where the issuer gave it."""

    token: Secret
    claims: Mapping[str, Any] = field(repr=False)
    refresh: Secret | None = None

    @property
    def until(self) -> float:
        """Expiry as a Unix timestamp."""
        return float(self.claims["exp"])

    @property
    def groups(self) -> tuple[str, ...]:
        """The user's groups. Some issuers send a single group as a string."""
        said = self.claims.get(GROUPS) or ()
        return (said,) if isinstance(said, str) else tuple(str(group) for group in said)

    def login(self, claim: str) -> str:
        """Return the login name. Raises Forbidden if the claim is missing or unverified."""
        name = self.claims.get(claim)
        if not isinstance(name, str) or not name:
            raise Forbidden(f"your token has no {claim} claim. To fix: configure another scope or claim", code=403)
        if claim == EMAIL and self.claims.get("email_verified") is False:
            raise Forbidden("the issuer has not verified your email address", code=403)
        return name


@dataclass(frozen=True)
class Client:
    """The console's client registration. ``authority`` is a CA file; empty means the default trust store."""

    issuer: str
    client_id: str
    secret: Secret | None = field(default=None, repr=False)
    scopes: str = "openid email profile"
    authority: str = ""


class Issuer:
    """Client of the issuer. Methods raise Unreachable without a response, and Forbidden for an invalid one."""

    def __init__(self, client: Client) -> None:
        self._client = client
        options: dict[str, Any] = {"scope": client.scopes, "code_challenge_method": "S256"}
        authorities = ssl.create_default_context(cafile=client.authority) if client.authority else create_ssl_context()
        options["verify"] = trust(authorities)
        self._metadata_url = f"{client.issuer.rstrip('/')}/.well-known/openid-configuration"
        self._app = OAuth().register(
            "issuer",
            client_id=client.client_id,
            client_secret=client.secret.reveal() if client.secret else None,
            issuer=client.issuer,
            server_metadata_url=self._metadata_url,
            client_kwargs=options,
        )

    async def begin(self, request: Request, back: str) -> Response:
        """Redirect to the issuer. Stores the state for :meth:`finish` in ``request.session``."""
        with self._translate_errors():
            await self._metadata()
            answer: Response = await self._app.authorize_redirect(request, back)
            return answer

    async def finish(self, request: Request) -> IdToken:
        """Exchange the authorization code for a verified ID token."""
        with self._translate_errors():
            await self._metadata()
            answer = await self._app.authorize_access_token(request, claims_options=self._claims(), leeway=LEEWAY)
            if "userinfo" not in answer:
                raise Forbidden("the issuer returned no ID token. To fix: add the scope openid", code=403)
            return _proof(answer, answer["userinfo"])

    async def renew(self, proof: IdToken) -> IdToken | None:
        """Refresh the ID token. Returns None if the user must sign in again."""
        if proof.refresh is None:
            return None
        with self._translate_errors():
            await self._metadata()
            try:
                # Without a scope it is what was granted, which may be less than was asked for.
                answer = await self._app.fetch_access_token(
                    grant_type="refresh_token", refresh_token=proof.refresh.reveal(), scope=None
                )
            except OAuthError:
                return None
            claims = await self._app.parse_id_token(answer, nonce=None, claims_options=self._claims(), leeway=LEEWAY)
            if claims is None:  # the answer has no ID token
                return None
            if claims["sub"] != proof.claims["sub"]:
                raise Forbidden("the issuer renewed the sign-in of another person", code=403)
            return _proof({"refresh_token": proof.refresh.reveal(), **answer}, claims)

    async def sign_out_url(self) -> str:
        """Return the issuer's sign-out URL, or an empty string if it has none or is unreachable."""
        try:
            with self._translate_errors():
                page = (await self._metadata()).get("end_session_endpoint")
        except PgherdError:
            return ""
        return f"{page}?{urlencode({'client_id': self._client.client_id})}" if page else ""

    async def _metadata(self) -> Mapping[str, Any]:
        metadata: dict[str, Any] = await self._app.load_server_metadata()
        known = metadata.get("id_token_signing_alg_values_supported") or ALGORITHMS[:1]
        metadata["id_token_signing_alg_values_supported"] = [name for name in known if name in ALGORITHMS]
        return metadata

    def _claims(self) -> dict[str, Any]:
        """Return the claim checks that are added to the standard ones."""
        return {
            "iss": {"essential": True, "value": self._client.issuer},
            "aud": {"essential": True, "value": self._client.client_id},
        }

    @contextmanager
    def _translate_errors(self) -> Iterator[None]:
        try:
            yield
        except HTTPError as error:
            raise Unreachable(f"{self._client.issuer} does not answer: {type(error).__name__}") from error
        except MismatchingIssuerError:
            fix = f"configure the name that {self._metadata_url} has in its field issuer"
            raise PgherdError(f"the issuer {self._client.issuer} calls itself by another name. To fix: {fix}") from None
        except (OAuthError, JoseError) as error:
            said = getattr(error, "description", "") or getattr(error, "error", "") or type(error).__name__
            raise Forbidden(f"the sign-in was refused: {said}", code=403) from None


def _proof(answer: Mapping[str, Any], claims: Mapping[str, Any]) -> IdToken:
    refresh = answer.get("refresh_token")
    return IdToken(Secret(answer["id_token"]), dict(claims), Secret(refresh) if refresh else None)
