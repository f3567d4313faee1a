"""Authenticates requests to the shared console: a redirect to the issuer, then a session cookie."""

from __future__ import annotations

import json
import re
import secrets
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from joserfc import jwe
from joserfc.errors import JoseError
from joserfc.jwk import OctKey
from starlette.requests import Request
from starlette.responses import HTMLResponse, PlainTextResponse, RedirectResponse, Response

from pgherd.errors import Forbidden, PgherdError, Unreachable
from pgherd.facts.secret import Secret
from pgherd.ui import streams
from pgherd.ui.access import READING, Admission, token_of
from pgherd.ui.rendering import TEMPLATES
from pgherd.ui.sign_in.identities import Identities
from pgherd.ui.sign_in.issuer import Issuer
from pgherd.ui.sign_in.sessions import Session, Sessions

SIGNED_IN = "/signed-in"
"""Path of the redirect URI, which must be registered with the issuer."""
SIGN_OUT = "/sign-out"
STATE = re.compile(r"[\w-]{8,100}")
EARLY = 30.0
"""Seconds before expiry at which a token is renewed."""
RETRY = 15_000
"""Milliseconds until a signed-out page checks whether the user has signed in from another tab."""
ENDED_PAGE = '<div class="head"><h1>Your sign-in has ended</h1></div><p><a class="button" href="">Sign in again</a></p>'
ENDED = "Your sign-in has ended. Open the console in another tab, sign in there, then send this again.\n"

SESSION = "session"
UNDER_WAY = 600
"""Seconds allowed for signing in at the issuer."""
HEADER = {"alg": "dir", "enc": "A256GCM"}


@dataclass(frozen=True)
class Cookies:
    """The cookies of the shared console. It is ``secure`` if it is behind TLS.

    With TLS their names start with ``__Host-``, so other hosts in the domain cannot set them. ``SameSite=Lax`` keeps
    the session when the user arrives from the issuer or an alert. That is safe because every change is a POST, which
    browsers send cross-site without these cookies.
    """

    secure: bool
    _key: OctKey = field(default_factory=lambda: OctKey.import_key(secrets.token_bytes(32)), repr=False)

    def session(self, request: Request) -> str:
        """The value that :meth:`set_session` gave; empty without one."""
        return request.cookies.get(self._name(SESSION), "")

    def set_session(self, answer: Response, value: str) -> None:
        """Set the session cookie, which lasts until the browser is closed."""
        self._set(answer, SESSION, value)

    def clear_session(self, answer: Response) -> None:
        """Forget the session."""
        self._set(answer, SESSION, "", 0)

    def begin(self, answer: Response, state: str, kept: Mapping[str, Any]) -> None:
        """Store the state of a sign-in in an encrypted cookie. Each pending sign-in has its own."""
        self._set(answer, state, jwe.encrypt_compact(HEADER, json.dumps(kept), self._key), UNDER_WAY)

    def begun(self, request: Request, state: str) -> dict[str, Any]:
        """Return the state stored by :meth:`begin`, or an empty dict if it is missing or invalid."""
        try:
            plain = jwe.decrypt_compact(request.cookies.get(self._name(state), ""), self._key).plaintext
        except (JoseError, ValueError):
            return {}
        kept: dict[str, Any] = json.loads(plain or b"{}")
        return kept

    def finish(self, answer: Response, state: str) -> None:
        """Delete the state cookie."""
        self._set(answer, state, "", 0)

    def _name(self, of: str) -> str:
        return f"{'__Host-' if self.secure else ''}pgherd-{of}"

    def _set(self, answer: Response, of: str, value: str, age: int | None = None) -> None:
        answer.set_cookie(self._name(of), value, max_age=age, httponly=True, samesite="lax", secure=self.secure)


class SignIn:
    """``origin`` is the console's own, as ``https://console.example``."""

    def __init__(self, origin: str, issuer: Issuer, identities: Identities) -> None:
        self._origin = origin
        self._issuer = issuer
        self._identities = identities
        self._cookies = Cookies(secure=origin.startswith("https:"))
        self._sessions = Sessions()

    async def admit(self, request: Request) -> Admission | Response:
        """Authenticate by session or bearer token. Page requests without either are redirected to the issuer."""
        key = self._cookies.session(request)
        try:
            path = request.scope["path"]
            if path == SIGNED_IN:
                return await self._arrive(request)
            if path == SIGN_OUT and request.method == "POST":
                return await self._sign_out(key)
            if token := token_of(request):
                return Admission(await self._identities.program(Secret(token)))
            session = await self._current(key)
            if session is not None:
                return self._admission(key, session)
            accept = request.headers.get("accept", "")
            if request.method in READING and streams.MEDIA_TYPE in accept:
                # Clear the content of an open page.
                return Response(f"retry: {RETRY}\n{streams.event(ENDED_PAGE)}", media_type=streams.MEDIA_TYPE)
            if request.method in READING and "text/html" in accept:
                return await self._leave(request)
        except Forbidden as error:
            # To switch accounts, the user must sign out at the issuer.
            return _notice("You are not signed in", str(error), 403, await self._issuer.sign_out_url())
        except PgherdError as error:
            return _notice("You are not signed in", str(error), 502)
        return PlainTextResponse(ENDED, 401)

    def _admission(self, key: str, session: Session) -> Admission:
        """Return an admission that expires with the session or its current token."""
        person = session.person

        def lasts() -> bool:
            return self._sessions.find(key) is session and session.person is person and session.proved

        return Admission(person, lasts)

    async def _current(self, key: str) -> Session | None:
        """Return the session if it is valid, renewing its token when due."""
        session = self._sessions.find(key)
        if session is None or session.proof.until > time.time() + EARLY:
            return session
        async with session.renewing:
            if session.proof.until > time.time() + EARLY:
                return session
            try:
                proof = await self._issuer.renew(session.proof)
                if proof is not None:
                    session.person = await self._identities.person(proof)
                    session.proof = proof
            except Unreachable:
                if not session.proved:
                    raise
            except PgherdError:
                self._sessions.close(key)
                raise
        # The user may have signed out during the renewal.
        return self._sessions.find(key) if session.proved else None

    async def _leave(self, request: Request) -> Response:
        """Redirect to the issuer, keeping the sign-in state in a cookie."""
        kept = request.scope["session"] = {}
        answer = await self._issuer.begin(request, f"{self._origin}{SIGNED_IN}")
        (state,) = (key.rpartition("_state_issuer_")[2] for key in kept)
        url = request.url
        self._cookies.begin(answer, state, {**kept, "to": f"{url.path}?{url.query}" if url.query else url.path})
        return answer

    async def _arrive(self, request: Request) -> Response:
        """Handle the issuer's callback. Only the browser that started the sign-in has the cookie."""
        state = request.query_params.get("state", "")
        kept = self._cookies.begun(request, state) if STATE.fullmatch(state) else {}
        if not kept:
            return _notice("Sign-in took too long", "Try again, and check that cookies are enabled.", 400)
        to = self._origin + str(kept.pop("to"))
        request.scope["session"] = kept
        proof = await self._issuer.finish(request)
        person = await self._identities.person(proof)
        answer = RedirectResponse(to, 303)
        self._cookies.finish(answer, state)
        self._cookies.set_session(answer, self._sessions.open(proof, person))
        return answer

    async def _sign_out(self, key: str) -> Response:
        self._sessions.close(key)
        answer = _notice(
            "You have signed out",
            "You may still be signed in at the identity provider, which then asks for no password.",
            200,
            await self._issuer.sign_out_url(),
        )
        self._cookies.clear_session(answer)
        return answer


def _notice(title: str, text: str, status: int, sign_out_url: str = "") -> HTMLResponse:
    content = TEMPLATES.get_template("sign_in.html").render(title=title, text=text, sign_out_url=sign_out_url)
    return HTMLResponse(content, status)
