"""Maps a signed-in user to a Kubernetes identity.

If the API server trusts the issuer, the console sends the user's ID token. Otherwise it impersonates the user, within
its settings and its own permissions. It uses the listed groups that the token contains, and the user's name if that is
listed. Other users share one name, and their login goes to the audit log. Names that start with ``system:`` are never
impersonated.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.facts.secret import Secret
from pgherd.kube import views
from pgherd.kube.call import Call
from pgherd.kube.client import Kube
from pgherd.kube.identity import Identity
from pgherd.ui.permissions import Person
from pgherd.ui.sign_in.issuer import EMAIL, IdToken

SHARED_USER = "pgherd-person"
"""Shared name of the users who are not listed individually. Their permissions come from groups."""
GROUP = "authentication.k8s.io"
VERSIONS = ("v1", "v1beta1")
"""Versions of SelfSubjectReview. Kubernetes 1.28 and newer serve the first, 1.27 at most the second."""
SYSTEM_PREFIX = "system:"


@dataclass(frozen=True)
class Impersonation:
    """The users and groups that may be impersonated. ``claim`` names the ID token claim with the login."""

    users: frozenset[str] = frozenset()
    groups: frozenset[str] = frozenset()
    claim: str = EMAIL

    def __post_init__(self) -> None:
        """Raise PgherdError for names reserved by Kubernetes."""
        if forbidden := sorted(name for name in self.users | self.groups if name.startswith(SYSTEM_PREFIX)):
            raise PgherdError(f"{', '.join(forbidden)}: users and groups of Kubernetes itself are not impersonated")

    def identity(self, proof: IdToken, *, writes: bool) -> Identity:
        """Raises Forbidden when nothing that the token proves is listed."""
        login = proof.login(self.claim)
        groups = tuple(group for group in proof.groups if group in self.groups)
        if login not in self.users and not groups:
            has = f"your groups ({', '.join(proof.groups)})" if proof.groups else "groups; your token has none"
            raise Forbidden(
                f"{login}: this console knows none of {has}. To fix: ask its administrator to add one to "
                "impersonate.groups",
                code=403,
            )
        return Identity(user=login if login in self.users else SHARED_USER, groups=groups, login=login, writes=writes)


class Identities:
    """Resolves identities over the console's connection ``kube``. If ``writes`` is False, all are read-only."""

    def __init__(self, kube: Kube, impersonation: Impersonation, *, writes: bool = True) -> None:
        self._kube = kube
        self._impersonation = impersonation
        self._writes = writes

    async def person(self, proof: IdToken) -> Person:
        """Identify a user. Raises Forbidden if neither their token nor impersonation can be used."""
        if name := await self._known(proof.token):
            return Person(name, Identity(token=proof.token, writes=self._writes), signed_in=True)
        if not (self._impersonation.users or self._impersonation.groups):
            raise Forbidden(
                "the API server does not trust this issuer or client. To fix: configure it there "
                "(--oidc-issuer-url), or list groups that the console may impersonate",
                code=403,
            )
        identity = self._impersonation.identity(proof, writes=self._writes)
        return Person(identity.login, identity, signed_in=True)

    async def program(self, token: Secret) -> Person:
        """Identify an API client, such as a ServiceAccount, by its token. Raises Forbidden if it is rejected."""
        name = await self._known(token)
        if not name:
            raise Forbidden("the API server does not accept this token", code=401)
        return Person(name, Identity(token=token, writes=self._writes))

    async def _known(self, token: Secret) -> str:
        """Name that the API server gives the bearer of a token; empty if it does not accept the token."""
        connection = self._kube.acting_as(Identity(token=token)).connection
        for version in VERSIONS:
            review = {"apiVersion": f"{GROUP}/{version}", "kind": "SelfSubjectReview"}
            path = f"/apis/{GROUP}/{version}/selfsubjectreviews"
            try:
                body = await connection.fetch(Call("POST", path, "ask who signed in", body=review))
            except NotFound:
                continue
            except Forbidden as error:
                if error.code == 401:
                    return ""
                raise
            answer: dict[str, Any] = views.mapping.decode(body)
            return str(answer["status"]["userInfo"]["username"])
        raise PgherdError(
            "the API server does not serve SelfSubjectReview, which the sign-in needs. To fix: use Kubernetes 1.28 or "
            f"newer, or start the API server of 1.27 with --runtime-config={GROUP}/v1beta1=true"
        )
