"""A cluster's credential Secrets, read with the user's permissions, and connection strings."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from urllib.parse import quote

from pgherd.client.session import ReadingSession
from pgherd.client.views.members import Members
from pgherd.desired.databases.uri_variants import RECOMMENDED
from pgherd.errors import Forbidden
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.secret_owner import claimed_by
from pgherd.kube.reader import Selection
from pgherd.kube.resources import SECRETS


async def credentials(session: ReadingSession, members: Members) -> dict[str, SecretObject]:
    """Role → its Secret in the session's namespace. Raises Forbidden when Secrets may not be listed.

    A cluster of the same name in another namespace gives its Secrets the same labels. Those are left out.
    """
    objects = await session.kube.list(SECRETS, Selection.with_labels(session.namespace, members.labels))
    return _by_username(filter(_is_local, objects))


async def readable_credentials(session: ReadingSession, name: str, members: Members) -> dict[str, SecretObject]:
    """Like :func:`credentials`, but with the pooler's Secret and those in other namespaces, as far as the user may."""
    labels = {label: value for label, value in members.labels.items() if value == name}
    if not labels:
        return {}
    try:
        objects = await session.kube.list(SECRETS, Selection.with_labels("", labels))
    except Forbidden:
        try:
            objects = await session.kube.list(SECRETS, Selection.with_labels(session.namespace, labels))
        except Forbidden as refusal:
            session.unread.add("the roles' Secrets", refusal)
            return {}
    here = [one for one in objects if one.metadata.namespace == session.namespace and _is_local(one)]
    return _by_username([*(one for one in objects if claimed_by(one) == f"{session.namespace}/{name}"), *here])


def _by_username(secrets: Iterable[SecretObject]) -> dict[str, SecretObject]:
    logins = (secret for secret in secrets if secret.data.get("username") and secret.data.get("password"))
    return {secret.data["username"].reveal(): secret for secret in logins}


def _is_local(secret: SecretObject) -> bool:
    return claimed_by(secret).partition("/")[0] in ("", secret.metadata.namespace)


def recommended_strings(host: str, database: str, role: str) -> Mapping[str, str]:
    """Return the Secret's recommended keys without the password. ``host`` must be a name in the certificate."""
    strings = connection_strings(host, 5432, database, role)
    plain = {"uri": strings["URI"], "jdbc-uri": strings["JDBC"]}
    return {key: variant.of(plain[variant.plain]) for key, variant in RECOMMENDED.items()}


def pooler_strings(host: str, database: str, role: str) -> Mapping[str, str]:
    """The same settings for the pooler at this host, as ``pooler URI`` and ``pooler JDBC``."""
    strings = connection_strings(host, 5432, database, role)
    return {f"pooler {form}": strings[form] for form in ("URI", "JDBC")}


def connection_strings(host: str, port: int, database: str, role: str) -> Mapping[str, str]:
    """Connection settings as ``URI`` (libpq), ``JDBC`` and ``environment``. They never contain a password."""
    user, path = quote(role, safe=""), quote(database, safe="")
    place = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    return {
        "URI": f"postgresql://{user}@{place}/{path}?sslmode=require",
        "JDBC": f"jdbc:postgresql://{place}/{path}?user={user}&sslmode=require",
        "environment": f"PGHOST={host} PGPORT={port} PGDATABASE={database} PGUSER={role} PGSSLMODE=require",
    }
