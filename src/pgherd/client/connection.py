"""How to connect to a cluster, from this machine and from a pod. ``pgherd connect`` and the console share it.

Invariant: the role's Secret decides the user, which a rotation changes. A string is called a key of the Secret only if
it is that key's value. No string here has a password.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pgherd.client.failover_strings import PORT
from pgherd.client.first_connection import Login, owner_of
from pgherd.client.session import Session
from pgherd.desired.databases.uri_variants import CERTIFICATES, VARIANTS
from pgherd.desired.names import certificate_secret
from pgherd.errors import Forbidden, NotFound
from pgherd.facts.certificates import AUTHORITIES
from pgherd.facts.databases.dated_logins import current_name
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.kube.resources import PODS, SERVICES

REACHABLE_WITHIN = 1.0
"""Timeout for probing the Service's address, in seconds."""
FORMS = ("uri", "jdbc-uri", *VARIANTS)
"""The keys of a Secret that hold a connection string."""


@dataclass(frozen=True)
class Authority:
    """The key ``file`` of ``secret`` has the CA. Strings that verify the server expect it at ``path``."""

    secret: str
    file: str
    path: str = f"{CERTIFICATES}/{AUTHORITIES}"

    @classmethod
    def of(cls, cluster: str, tls: Mapping[str, str]) -> Authority:
        """``tls`` is that section of the manifest."""
        secret = tls.get("caSecretName") or tls.get("secretName") or certificate_secret(cluster)
        return cls(secret, tls.get("caFile") or AUTHORITIES)


@dataclass(frozen=True)
class Connection:
    """Connection settings for one login. They contain no password."""

    namespace: str
    name: str
    host: str
    """The address for this machine: that of the Service, or of the tunnel."""
    port: int
    database: str
    user: str
    service: str
    """The host name for pods."""
    secret: str | None
    """The Secret with the password; null if the role has none that the user can read."""
    secret_keys: Sequence[str]
    authority: Authority | None
    """Null if the server cannot be verified."""
    strings: Mapping[str, str]
    """Connection strings by form, such as ``uri``, ``jdbc``, ``failover-uri`` or ``recommended-uri``."""


def choose_login(
    spec: Mapping[str, Any], secrets: Mapping[str, SecretObject], superuser: str, wanted: Login
) -> tuple[Login, SecretObject | None]:
    """Complete a login, and return it with its Secret. The default is an owner, or else the superuser."""
    owner = owner_of(spec, wanted.user, wanted.database)
    user = current_name(owner.user or superuser, secrets)
    secret = secrets.get(user)
    return Login(user, owner.database or database_in(secret) or "postgres"), secret


def database_in(secret: SecretObject | None) -> str:
    """Return the database to which the Secret's strings lead; empty if it has none."""
    return secret.data["dbname"].reveal() if secret and "dbname" in secret.data else ""


def stored_strings(secret: SecretObject | None, login: Login, prefix: str = "") -> dict[str, str]:
    """Return the Secret's strings by key, without the password. Empty if they lead to another database."""
    if secret is None or database_in(secret) != login.database:
        return {}
    values = {key: secret.data[key].reveal() for form in FORMS if (key := prefix + form) in secret.data}
    return {key: _without_password(value) for key, value in values.items() if re.match(r"[\w+:]+://", value)}


def _without_password(uri: str) -> str:
    """Users may write their own URIs into a Secret, with a password that is not encoded."""
    uri = re.sub(r"(?i)(?<=[?&])\w*password=[^&]*&?", "", uri).rstrip("?&")
    return re.sub(r"(?s)(://[^:/@]*):.*@", r"\1@", uri)


def spelled_strings(login: Login, host: str, *, can_verify: bool, prefix: str = "") -> dict[str, str]:
    """Return the forms of :func:`stored_strings` for a host or a database that no Secret names."""
    forms = (form for form in FORMS if can_verify or not (form in VARIANTS and VARIANTS[form].verifies))
    return {prefix + form: login.string(form, host, PORT) for form in forms}


async def has_authority(session: Session, pod: str) -> bool:
    """True if the member is known to have a CA with which clients can verify it."""
    try:
        containers = (await session.kube.get(PODS.whole().at(session.namespace, pod)))["spec"]["containers"]
    except Forbidden as refusal:
        session.unread.add("the server's certificate", refusal)
        return False
    return any(variable["name"] == "SSL_CA_FILE" for one in containers for variable in one.get("env", ()))


async def service_address(session: Session, name: str) -> str:
    """Return the address of a Service; empty if it is missing, or the user may not read it."""
    try:
        return cluster_ip(await session.kube.get(SERVICES.whole().at(session.namespace, name)))
    except NotFound:
        return ""
    except Forbidden as refusal:
        session.unread.add(f"the address of Service {name}", refusal)
        return ""


def cluster_ip(service: dict[str, Any]) -> str:
    address = str(service["spec"].get("clusterIP") or "")
    return "" if address == "None" else address


async def is_reachable(address: str) -> bool:
    """True if this machine can open a connection to PostgreSQL's port at that address."""
    if not address:
        return False
    try:
        async with asyncio.timeout(REACHABLE_WITHIN):
            _, writer = await asyncio.open_connection(address, PORT)
    except OSError:
        return False
    writer.close()
    return True
