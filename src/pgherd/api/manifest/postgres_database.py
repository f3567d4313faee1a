"""The ``PostgresDatabase`` resource: an application's request for a database, a login and a Secret."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from pydantic import Field, ValidationError

from pgherd.api.base import ApiModel
from pgherd.api.faults import faults_of
from pgherd.api.identity import subject_of
from pgherd.api.manifest.database_options import LocaleOptions
from pgherd.api.manifest.metadata import ObjectMetadata
from pgherd.api.manifest.tenants import Name
from pgherd.api.manifest.transfer import SecretName
from pgherd.api.manifest.user_options import PasswordSource
from pgherd.api.types import Duration, StringMap
from pgherd.errors import ManifestError

KIND = "PostgresDatabase"
PLURAL = "postgresdatabases"
API_VERSION = "pgherd.io/v1alpha1"
DEFAULT_TTL = timedelta(hours=168)


class ClusterReference(ApiModel):
    """A `postgresql` resource."""

    name: Name
    """Name of the cluster."""
    namespace: Name | None = None
    """Namespace of the cluster. The default is that of this object."""


class PostgresDatabaseSpec(LocaleOptions):
    """The encoding and the locale apply only when the database is created."""

    cluster: ClusterReference
    """The cluster, whose `spec.tenants` must admit this namespace. It can change only to one that has the data."""
    extensions: list[str] | None = None
    """Extensions to create, of those in the cluster's `spec.tenants.extensions`. They are never dropped."""
    from_: Name | None = Field(default=None, alias="from")
    """Makes the database a branch: a copy of this entry of the cluster's `spec.templates`, or `empty`. A branch is
    dropped when its object is deleted or expires. The field cannot be added, changed or removed later.
    """
    password_from: PasswordSource | None = Field(default=None, alias="passwordFrom")
    """Your own Secret with the password, in this namespace. By default the password is generated."""
    secret_name: SecretName | None = Field(default=None, alias="secretName")
    """Name of the Secret that the operator writes in this namespace. The default is `NAME-postgres`."""
    secret_keys: StringMap | None = Field(default=None, alias="secretKeys")
    """Further keys of the Secret, each with the usual key whose value it repeats, such as `DATABASE_URL: uri`."""
    ttl: Duration | None = None
    """Time from the creation of this object until its branch is dropped, such as `48h`. The default is `168h`."""


class PostgresDatabase(ApiModel):
    """One object of the kind."""

    metadata: ObjectMetadata
    """Standard object metadata."""
    spec: PostgresDatabaseSpec
    """The requested database."""

    @property
    def secret_name(self) -> str:
        return self.spec.secret_name or f"{self.metadata.name}-postgres"


def parse_postgres_database(obj: Mapping[str, Any]) -> PostgresDatabase:
    """Read a ``PostgresDatabase`` object. Raises ManifestError with all errors at once."""
    try:
        return PostgresDatabase.model_validate(obj)
    except ValidationError as error:
        raise ManifestError(subject_of(obj, KIND), [fault for _, fault in faults_of(error)]) from None
