"""Cookies of the shared console.

With TLS their names start with ``__Host-``, so other hosts in the domain cannot set them. ``SameSite=Lax`` keeps the
session when the user arrives from the issuer or an alert. That is safe because every change is a POST, which browsers
send cross-site without these cookies.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from joserfc import jwe
from joserfc.errors import JoseError
from joserfc.jwk import OctKey
from starlette.requests import Request
from starlette.responses import Response

SESSION = "session"
UNDER_WAY = 600
"""Seconds allowed for signing in at the issuer."""
HEADER = {"alg": "dir", "enc": "A256GCM"}


@dataclass(frozen=True)
class Cookies:
    """``secure``: the console is behind TLS."""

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
