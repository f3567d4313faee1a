"""Requests on behalf of a console user.

A request either carries the user's own token or impersonates a fixed user. In both cases the API server authorizes it
and records the user's login in the audit log.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from urllib.parse import quote

from pgherd.errors import Forbidden, ReadOnly
from pgherd.facts.secret import Secret
from pgherd.kube.call import Call
from pgherd.kube.impersonation import Impersonated

READABLE = "@+:/ "
"""Characters of a login that are not percent-encoded, because the audit log shows the header verbatim."""
READING = ("GET", "HEAD")
REVIEWS = ("/apis/authorization.k8s.io/", "/apis/authentication.k8s.io/")
"""Access reviews use POST but change nothing."""


@dataclass(frozen=True)
class Identity:
    """``token`` replaces our own. ``user`` and ``groups`` are impersonated, with ``login`` for the audit log.

    If ``writes`` is false, writes are rejected even if the API server would allow them.
    """

    token: Secret | None = field(default=None, repr=False)
    user: str = ""
    groups: tuple[str, ...] = ()
    login: str = ""
    writes: bool = True

    def headers(self, authorization: str, ours: Impersonated | None) -> Iterator[tuple[str, str]]:
        """Yield the authentication headers. ``authorization`` is our own header, and ``ours`` our kubeconfig's ``as``.

        Raises Forbidden if both impersonate, because the server would check the rights of the login, not of ``ours``.
        """
        if self.token is not None:
            yield "Authorization", f"Bearer {self.token.reveal()}"
            return
        if authorization:
            yield "Authorization", authorization
        if self.user and ours is not None:
            problem = f"cannot act as {self.user}, because the console's kubeconfig already impersonates {ours.user}"
            raise Forbidden(f"{problem}. To fix: remove user.as from it", code=403)
        if self.user:
            login = ("login", quote(self.login, safe=READABLE))
            yield from Impersonated(self.user, groups=self.groups, extra=(login,)).headers()
        elif ours is not None:
            yield from ours.headers()

    def check(self, call: Call) -> None:
        """Raise ReadOnly if a read-only user attempts a write."""
        harmless = call.method in READING or call.parameters.get("dryRun") == "All" or call.path.startswith(REVIEWS)
        if not self.writes and not harmless:
            raise ReadOnly(f"{call.action}: this console is read-only", code=403)


OURSELVES = Identity()
