"""Observations of a cluster's ``PostgresDatabase`` objects, and of one tenant."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.errors import Fault
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.ownership import Ownership
from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.tenants import DatabaseRequest
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown


@dataclass(frozen=True)
class RecordedObjects:
    """The objects that a server's records name. None stands for one that does not exist.

    ``definition`` is the UID of their CRD. It is empty if the operator may not read CRDs.
    """

    objects: Mapping[Key, DatabaseRequest | Unknown | None]
    definition: str = ""


@dataclass(frozen=True)
class TenantSecrets:
    """``previous`` is the Secret of an earlier ``secretName``. ``supplied`` comes from ``passwordFrom``."""

    current: SecretObject | None = None
    previous: SecretObject | None = None
    supplied: Secret | Fault | None = None


@dataclass(frozen=True)
class TenantFacts:
    """``password`` is the desired one. ``inside`` has the database's contents, or is None if they were not read."""

    ownership: Ownership
    secrets: TenantSecrets
    password: Secret | Fault = field(repr=False)
    password_fits: bool = False
    inside: Catalogs | None = None
