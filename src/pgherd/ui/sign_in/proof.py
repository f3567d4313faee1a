"""A verified ID token and its claims."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pgherd.errors import Forbidden
from pgherd.facts.secret import Secret

GROUPS = "groups"
EMAIL = "email"


@dataclass(frozen=True)
class Proof:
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
