"""The complete, typed operator configuration.

Every option holds its effective value, as in ``config.kubernetes.pod_role_label``.
:attr:`OperatorConfiguration.origins` records the source of each value for ``pgherd config show``.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum

from pydantic import Field, PrivateAttr

from pgherd.api.configuration.cluster_defaults import (
    ConnectionPoolerDefaults,
    MajorVersionUpgrade,
    PatroniDefaults,
    PostgresPodResources,
)
from pgherd.api.configuration.general import General
from pgherd.api.configuration.integrations import AwsOrGcp, Scalyr
from pgherd.api.configuration.kubernetes import Kubernetes
from pgherd.api.configuration.load_balancer import LoadBalancer
from pgherd.api.configuration.logical_backup import LogicalBackup
from pgherd.api.configuration.roles import TeamsApi, Users
from pgherd.api.configuration.runtime import Debug, LoggingRestApi, Timeouts


class Origin(Enum):
    """Where the effective value of an option comes from."""

    GIVEN = "given"
    """Written in the configuration object."""
    SCHEMA_DEFAULT = "default of the CRD"
    """The section is present without this key, so the default of a present section applies."""
    BUILT_IN = "built-in default"
    """Nothing was given."""
    EMPTY_REPLACED = "built-in default, in place of an empty value"
    """Given as empty, which this option cannot be in the CRD form (spec api 3.3)."""
    RAISED = "given, raised to the least value of this form"
    """Given, and too small for the CRD form."""
    OVERRIDDEN = "command line or environment"
    """Set from outside after the configuration was read (spec api 3.1)."""


class OperatorConfiguration(General):
    """All options with their effective values. Sections are named as in the CRD."""

    users: Users = Field(default_factory=Users)
    """System roles and password rotation."""
    major_version_upgrade: MajorVersionUpgrade = Field(default_factory=MajorVersionUpgrade)
    """Policy for major version upgrades."""
    kubernetes: Kubernetes = Field(default_factory=Kubernetes)
    """How clusters are laid out on Kubernetes."""
    postgres_pod_resources: PostgresPodResources = Field(default_factory=PostgresPodResources)
    """Default, minimum and maximum resources of database containers."""
    timeouts: Timeouts = Field(default_factory=Timeouts)
    """Timeouts and polling intervals."""
    load_balancer: LoadBalancer = Field(default_factory=LoadBalancer)
    """Services, load balancers and their host names."""
    aws_or_gcp: AwsOrGcp = Field(default_factory=AwsOrGcp)
    """Cloud storage and credentials."""
    logical_backup: LogicalBackup = Field(default_factory=LogicalBackup)
    """The logical backup job."""
    debug: Debug = Field(default_factory=Debug)
    """Debugging options."""
    teams_api: TeamsApi = Field(default_factory=TeamsApi)
    """Human roles from the Teams API and from `PostgresTeam` objects."""
    logging_rest_api: LoggingRestApi = Field(default_factory=LoggingRestApi)
    """The HTTP interface."""
    scalyr: Scalyr = Field(default_factory=Scalyr)
    """The deprecated log shipping sidecar."""
    connection_pooler: ConnectionPoolerDefaults = Field(default_factory=ConnectionPoolerDefaults)
    """Defaults of connection poolers."""
    patroni: PatroniDefaults = Field(default_factory=PatroniDefaults)
    """Defaults of Patroni."""

    _origins: Mapping[str, Origin] = PrivateAttr(default_factory=dict)
    _source: str = PrivateAttr(default="")

    @property
    def origins(self) -> Mapping[str, Origin]:
        """Option path (``kubernetes.pod_role_label``) to where its value comes from; a path not in it is built in."""
        return self._origins

    @property
    def source(self) -> str:
        """Display name of the source object; empty for the built-in defaults."""
        return self._source

    def with_values(self, values: Mapping[str, str | bool]) -> OperatorConfiguration:
        """Return a copy with other values, by the paths of their options."""
        config = self
        for path, value in values.items():
            section, _, key = path.rpartition(".")
            change = {section: getattr(config, section).model_copy(update={key: value})} if section else {key: value}
            config = config.model_copy(update=change)
        return config

    def with_origins(self, origins: Mapping[str, Origin], source: str) -> OperatorConfiguration:
        """The same values with other origins."""
        copy = self.model_copy()
        copy._origins = dict(origins)
        copy._source = source
        return copy
