"""Request checks for every page, and authentication for a local console.

The console acts with the user's permissions, so other sites open in the same browser must not be able to use it. Three
checks prevent that: a SameSite cookie, the ``Origin`` of each request that changes something, and the ``Host`` (against
DNS rebinding).

An :class:`Authenticator` identifies the user: :class:`OwnBrowser` here, or :mod:`pgherd.ui.sign_in`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from hmac import compare_digest
from typing import Protocol

from starlette.datastructures import MutableHeaders
from starlette.requests import Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from pgherd.ui.links import ENTER, Links
from pgherd.ui.permissions import Person

logger = logging.getLogger(__name__)

COOKIE = "pgherd-console"
YOU = Person("you")
OPEN = ("/health", "/static/")
"""Paths that need no authentication."""
READING = ("GET", "HEAD")
POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; "
    "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)


def _always() -> bool:
    return True


@dataclass(frozen=True)
class Admission:
    """An authenticated user. Open pages stop receiving updates once ``lasts`` returns False."""

    person: Person
    lasts: Callable[[], bool] = _always


class Authenticator(Protocol):
    """Identifies the user behind a request."""

    async def admit(self, request: Request) -> Admission | Response:
        """Return the authenticated user, or the response to send instead of the page."""


class Access:
    """Middleware that checks and authenticates requests.

    ``origins`` maps each accepted ``Host`` header, including its port, to the console's origin there.
    """

    def __init__(self, app: ASGIApp, origins: Mapping[str, str], authenticator: Authenticator) -> None:
        self._app = app
        self._origins = origins
        self._door = authenticator

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return

        request = Request(scope, receive)
        answer: ASGIApp = self._app

        async def guarded(message: Message) -> None:
            if message["type"] == "http.response.start":
                _record(request, message["status"])
                headers = MutableHeaders(scope=message)
                headers["Content-Security-Policy"] = POLICY
                headers["X-Content-Type-Options"] = "nosniff"
                headers["Referrer-Policy"] = "same-origin"
                headers.setdefault("Cache-Control", "no-store")
            await send(message)

        # Not the path of `request.url`, which begins with whatever the client wrote as its host.
        if not scope["path"].startswith(OPEN):
            admission = self._refusal(request) or await self._door.admit(request)
            if isinstance(admission, Response):
                answer = admission
            else:
                scope.setdefault("state", {})["admission"] = admission
        await answer(scope, receive, guarded)

    def _refusal(self, request: Request) -> Response | None:
        """Return an error response for an unknown host or a cross-site request."""
        origin = self._origins.get(request.headers.get("host", ""))
        if origin is None:
            known = ", ".join(sorted(set(self._origins.values())))
            return PlainTextResponse(f"Unknown host name. This console is at {known}\n", 421)
        if request.method not in READING and not token_of(request) and request.headers.get("origin") != origin:
            return PlainTextResponse("Cross-site request refused.\n", 403)
        return None


def token_of(request: Request) -> str:
    """Return the bearer token of an API client, or an empty string.

    A cross-site request cannot carry this header. A request with a cookie comes from a browser, so its token is
    ignored.
    """
    scheme, _, token = request.headers.get("authorization", "").partition(" ")
    return token.strip() if scheme.lower() == "bearer" and "cookie" not in request.headers else ""


def _record(request: Request, status: int) -> None:
    """Log a modifying request. The name and path are quoted because they are untrusted."""
    admission = request.scope.get("state", {}).get("admission")
    if admission is not None and request.method not in READING:
        logger.info("%r: %s %r: %d", admission.person.name, request.method, request.scope["path"], status)


class OwnBrowser:
    """Admits only browsers that opened a one-time link. ``session`` is the secret in their cookie."""

    def __init__(self, links: Links, session: str, person: Person = YOU) -> None:
        self._links = links
        self._admission = Admission(person)
        self._session = session

    async def admit(self, request: Request) -> Admission | Response:
        """Authenticate by the cookie that the link set."""
        if request.scope["path"] == ENTER:
            return self._enter(request.query_params.get("key", ""))
        if compare_digest(request.cookies.get(COOKIE, "").encode(), self._session.encode()):
            return self._admission
        return PlainTextResponse("Open the console with the link that `pgherd console` prints.\n", 401)

    def _enter(self, key: str) -> Response:
        if not self._links.opens(key):
            return PlainTextResponse("This link has already been used. `pgherd console` prints a new one.\n", 401)
        answer = RedirectResponse("/", 303)
        answer.set_cookie(COOKIE, self._session, httponly=True, samesite="strict")
        return answer
