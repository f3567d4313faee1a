"""Requests for personal logins (``pgherd login``).

A request is a ``CertificateSigningRequest`` for a signer that issues no certificates. This kind is used because the API
server itself records the creator (``spec.username``, ``spec.groups``) and the ``spec`` is immutable. The request
contains the cluster and a SCRAM verifier. Only the requester knows the password, and no other user can submit a
verifier in their name.

A custom resource would depend on an admission policy that could be removed. A ``TokenReview`` would hand the user's
token to the operator.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import re
from dataclasses import dataclass

from pgherd.facts.key import Key
from pgherd.facts.objects.view import Condition, Part, View
from pgherd.facts.secret import Secret

_MAX_ROLE_BYTES = 63
SIGNER = "pgherd.io/login"
SUBJECT = "pgherd-login {cluster} {verifier}"
"""The description in the request's subject; ``cluster`` is ``NAMESPACE/name``."""
_SUBJECT = re.compile(
    rb"pgherd-login ([a-z0-9-]{1,63})/([a-z0-9.-]{1,253}) "
    rb"(SCRAM-SHA-256\$[0-9]{4,6}:[A-Za-z0-9+/=]{16,88}\$[A-Za-z0-9+/=]{44}:[A-Za-z0-9+/=]{44})"
)


class LoginRequestSpec(Part, frozen=True, kw_only=True):
    """``request`` is the PEM text as base64. All but ``request`` and ``signer_name`` is set by the API server."""

    request: str = ""
    signer_name: str = ""
    username: str = ""
    uid: str = ""
    groups: tuple[str, ...] = ()
    extra: dict[str, tuple[str, ...]] = {}


class LoginRequestStatus(Part, frozen=True, kw_only=True):
    """``Approved`` or ``Denied`` are among the conditions once it is answered."""

    conditions: tuple[Condition, ...] = ()


class LoginRequest(View, frozen=True, kw_only=True):
    """``certificates.k8s.io/v1`` CertificateSigningRequest."""

    spec: LoginRequestSpec = LoginRequestSpec()
    status: LoginRequestStatus = LoginRequestStatus()

    @property
    def cluster_and_verifier(self) -> tuple[Key, Secret] | None:
        """The cluster and the verifier; None if this is not a login request."""
        if self.spec.signer_name != SIGNER:
            return None
        try:
            pem = base64.b64decode(self.spec.request).decode("ascii")
            body = "".join(line for line in pem.splitlines() if line and not line.startswith("-----"))
            match = _SUBJECT.search(base64.b64decode(body))
        except (binascii.Error, ValueError):
            return None
        if match is None:
            return None
        namespace, name, verifier = (part.decode("ascii") for part in match.groups())
        return Key(namespace, name), Secret(verifier)

    @property
    def is_answered(self) -> bool:
        return any(condition.type in ("Approved", "Denied", "Failed") for condition in self.status.conditions)


@dataclass(frozen=True)
class PendingLogin:
    """One request that waits for an answer. ``request`` is the name of its object, ``user`` who made it.

    ``allowed``: Kubernetes lets the user ``create`` ``postgresqls/login`` for this cluster. ``edits``: it lets the user
    change the ``postgresql`` itself, and so grant any role.
    """

    request: str
    resource_version: str
    user: str
    verifier: Secret
    created: str
    allowed: bool
    edits: bool


def login_role(user: str) -> str:
    """Return the role of a user's login. The operator and the command line both derive it, so it must not change."""
    name = f"login:{user}"
    if len(name.encode()) <= _MAX_ROLE_BYTES:
        return name
    digest = hashlib.sha256(user.encode()).hexdigest()[:16]
    return f"{name.encode()[: _MAX_ROLE_BYTES - 17].decode('utf-8', 'ignore')}~{digest}"
