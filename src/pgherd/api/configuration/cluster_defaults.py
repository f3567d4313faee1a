"""Defaults and limits for resources, Patroni, major upgrades and poolers (spec api 3.4.3, 3.4.5, 3.4.14, 3.4.15)."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field

from pgherd.api.configuration.option import SAME, OptionSection, option
from pgherd.api.types import CpuOrEmpty, Int32, MemoryOrEmpty


class PostgresPodResources(OptionSection):
    """Section ``postgres_pod_resources``."""

    default_cpu_request: CpuOrEmpty = option("")
    """Default CPU request of the Postgres container, manifest and legacy sidecars and (if its own value is empty) the
    backup job. Empty or `0` = none.
    """
    default_memory_request: MemoryOrEmpty = option("")
    """Default memory request of the Postgres container, manifest and legacy sidecars and (if its own value is empty)
    the backup job. Empty or `0` = none.
    """
    default_cpu_limit: CpuOrEmpty = option("")
    """Default CPU limit, same scope as the request. Empty or `0` = none."""
    default_memory_limit: MemoryOrEmpty = option("")
    """Default memory limit, same scope as the request. Empty or `0` = none."""
    min_cpu_limit: CpuOrEmpty = option("")
    """Minimum CPU limit of the database container: smaller and missing limits are raised, with the event
    `ResourceLimits`. Empty for none.
    """
    min_memory_limit: MemoryOrEmpty = option("")
    """Minimum memory limit of the database container: smaller and missing limits are raised, with the event
    `ResourceLimits`. Empty for none.
    """
    max_cpu_request: CpuOrEmpty = option("")
    """Upper bound for the CPU request of the Postgres container, applied last. Empty or unparsable = off."""
    max_memory_request: MemoryOrEmpty = option("")
    """Upper bound for the memory request of the Postgres container, applied last. Empty or unparsable = off."""


class PatroniDefaults(OptionSection):
    """Section ``patroni``."""

    enable_patroni_failsafe_mode: bool = option(True)
    """Default for Patroni `failsafe_mode`; manifest `patroni.failsafe_mode` wins. If unset, an adopted cluster has it
    only with etcd.
    """


class MajorVersionUpgrade(OptionSection):
    """Section ``major_version_upgrade``."""

    major_version_upgrade_mode: Literal["off", "manual", "full"] = option("manual", fallback=True)
    """`off`: operator never runs the upgrade script except for teams on the allow list; `manual`: a higher version in
    the manifest triggers it; `full`: in addition clusters below `minimal_major_version` are upgraded to
    `target_major_version` without touching the manifest. ConfigMap values are not checked; an unknown value behaves
    like `manual`.
    """
    major_version_upgrade_team_allow_list: list[str] = option([])
    """Teams whose clusters are upgraded even in mode `off`. Exact, case-sensitive match with `teamId`."""
    minimal_major_version: str = option("14", fallback=True)
    """Lowest acceptable major version in mode `full`. Compared as integers; unparsable counts as 0."""
    target_major_version: str = option("18", fallback=True)
    """Version used for clusters below the minimum in mode `full`."""


class ConnectionPoolerDefaults(OptionSection):
    """Section ``connection_pooler``."""

    connection_pooler_number_of_instances: Annotated[Int32, Field(ge=1)] = option(2, schema_default=SAME)
    """Pods per pooler. In the CRD form 1 is raised to 2."""
    connection_pooler_schema: str = option("pooler", schema_default=SAME, fallback=True)
    """Schema that receives the lookup function in every database."""
    connection_pooler_user: str = option("pooler", schema_default=SAME, fallback=True)
    """Role that the pooler connects with. Must differ from `super_username`."""
    connection_pooler_image: str = option("ghcr.io/zalando/postgres-operator/pgbouncer:v2.0.1", fallback=True)
    """Image of the pooler."""
    connection_pooler_mode: Literal["session", "transaction"] = option(
        "transaction", schema_default=SAME, fallback=True
    )
    """Pool mode of the clusters that were adopted, or had a pooler under 0.4.0. All others have session mode, unless
    their manifest sets `connectionPooler.mode`.
    """
    connection_pooler_max_db_connections: Int32 = option(60)
    """Connections to each database, shared evenly by the pooler pods (integer division). With the default, the session
    pools of a new cluster follow `max_connections` instead.
    """
    connection_pooler_mount_token: bool = option(False)
    """Mount the service account's token in pooler pods. PgBouncer needs none, but an injected container may."""
    connection_pooler_default_cpu_request: CpuOrEmpty = option("")
    """CPU request of pooler pods when the manifest has none. Empty = none."""
    connection_pooler_default_memory_request: MemoryOrEmpty = option("")
    """Memory request of pooler pods when the manifest has none. Empty = none."""
    connection_pooler_default_cpu_limit: CpuOrEmpty = option("")
    """CPU limit of pooler pods when the manifest has none. Empty = none."""
    connection_pooler_default_memory_limit: MemoryOrEmpty = option("")
    """Memory limit of pooler pods when the manifest has none. Empty = none."""
