"""Builds the manifest of a new cluster from a few choices and the recommended settings. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from pgherd.client.manifests.recommended import with_recommended
from pgherd.facts.objects.merge_patch import merged

PREPARED = {"defaultUsers": True, "defaultSchema": "public"}
"""The recommended entry of ``spec.preparedDatabases``."""


@dataclass(frozen=True)
class Choices:
    """``secret`` has the keys of the ``bucket``. ``fields`` is a merge patch of the spec, and wins over the rest."""

    size: str = "10Gi"
    memory: str = "1Gi"
    members: int = 3
    database: str = ""
    extensions: Sequence[str] = ()
    locale: str = ""
    password_secret: str = ""
    bucket: str = ""
    secret: str = ""
    fields: Mapping[str, Any] = field(default_factory=dict)


def new_manifest(name: str, namespace: str, choices: Choices) -> dict[str, Any]:
    """Return the manifest, without validating it. ``acid-shop`` gets the team ``acid`` and the database ``shop``."""
    team, _, rest = name.partition("-")
    database = choices.database or _database(rest or name)
    spec = {
        "teamId": team,
        "postgresql": {"version": "18"},
        "numberOfInstances": choices.members,
        "volume": {"size": choices.size},
        # A pod that uses more memory than it requests is evicted first.
        "resources": {
            "requests": {"cpu": "100m", "memory": choices.memory},
            "limits": {"cpu": "2", "memory": choices.memory},
        },
        **_application(database, choices),
        "enableConnectionPooler": True,
        **_backups(choices),
    }
    # The fields decide which recommendations suit, and may also remove one.
    recommended = with_recommended(merged(spec, choices.fields))
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": name, **({"namespace": namespace} if namespace else {})},
        "spec": merged(recommended, choices.fields),
    }


def owner_login(database: str) -> str:
    """Return the login that creates the tables of a prepared database."""
    return f"{database}_owner_user"


def password_from(reference: str) -> dict[str, str]:
    """Convert ``SECRET`` or ``SECRET/KEY`` to the field ``passwordFrom``."""
    name, _, key = reference.partition("/")
    return {"name": name, "key": key or "password"}


def extension_names(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _application(database: str, choices: Choices) -> dict[str, Any]:
    spec: dict[str, Any] = {"preparedDatabases": {database: dict(PREPARED)}}
    options = {"extensions": list(choices.extensions), "locale": choices.locale}
    if chosen := {name: value for name, value in options.items() if value}:
        spec["databaseOptions"] = {database: chosen}
    if choices.password_secret:
        spec["userOptions"] = {owner_login(database): {"passwordFrom": password_from(choices.password_secret)}}
    return spec


def _database(words: str) -> str:
    """Choose a name that is not PostgreSQL's own, and leaves room for the suffixes of its roles."""
    name = words.replace("-", "_")
    return name if re.fullmatch(r"(?!pg(_|$)|postgres$|template\d$)[a-z]\w{0,29}", name) else "app"


def _backups(choices: Choices) -> dict[str, Any]:
    if not choices.bucket:
        return {}
    keys = {"secretName": choices.secret} if choices.secret else {}
    return {"backup": {"destination": choices.bucket, **keys, "retain": 14, "recover": True}, "enableBackupProof": True}
