"""The sections ``postgresql``, ``patroni`` and ``tls`` (spec api 2.5.1, 2.5.3, 2.5.11).

Patroni's settings use snake_case because they map one to one to Patroni's own keys.
"""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field

from pgherd.api.base import ApiModel
from pgherd.api.types import Int32, Int64, StringMap, Version, WithoutNulls


class Server(ApiModel):
    """Major version and server parameters."""

    version: Version
    """Major version, as a quoted string. A higher one starts the upgrade, within the maintenance windows and as
    `major_version_upgrade_mode` allows; a lower one is ignored. 12 to 14 are past their end of life.
    """
    parameters: StringMap | None = Field(default=None, repr=False)
    """Server parameters; every value is a string. Unknown names and invalid values are ignored with a warning. Most
    parameters are applied through Patroni with a reload, or a restart if PostgreSQL requires one. A few are part of the
    pod template and cause a rolling update (shared_buffers, shared_preload_libraries, archive_command, ssl*, log*).
    `password_encryption` also selects the hash of role passwords (default scram-sha-256).
    """
    tuning: Literal["auto", "none"] | None = None
    """`auto` derives memory, WAL, parallelism and autovacuum parameters from the members' limits and volumes, and
    follows a resize with a reload. `parameters` win. `status.tuning` lists each value with its reason.
    """


class Patroni(ApiModel):
    """Settings for Patroni. A number of 0 counts as absent."""

    failsafe_mode: bool | None = None
    """Keep the primary while Kubernetes cannot be reached, as long as all members confirm it."""
    initdb: StringMap | None = None
    """initdb options, merged over the defaults. For `data-checksums`, `debug`, `no-locale`, `noclean`, `nosync` and
    `sync-only` the value `true` means the bare flag. Only used when the cluster is initialised.
    """
    loop_wait: Int32 | None = None
    """Seconds between two runs of the loop. 0 counts as absent."""
    maximum_lag_on_failover: Int64 | None = None
    """Maximum replica lag of a failover candidate, in bytes. 0 counts as absent."""
    pg_hba: list[str] | None = None
    """Complete lines of pg_hba.conf, which replace the default ones. A change is tried first, and takes a reload with
    pgherd's image and a rolling update with others. Tokens of the Teams API need the line `hostssl all
    +<pam_role_name> all pam`; in an image without PAM, it rejects its logins.
    """
    retry_timeout: Int32 | None = None
    """Seconds to retry Kubernetes and PostgreSQL operations. 0 counts as absent."""
    slots: Annotated[dict[str, StringMap], WithoutNulls] | None = None
    """Permanent replication slots: slot name -> properties (`type`, `database`, `plugin`). Removing an entry removes
    the slot, but only entries this operator process has seen.
    """
    synchronous_mode: Literal[True, False, "quorum"] | None = None
    """A transaction is confirmed only after a replica has it; failover then loses no confirmed transaction. With
    `quorum` any `synchronous_node_count` of the replicas may confirm it, so a slow one delays no commit. With a Patroni
    before version 4 `quorum` means `true`. `false` replicates asynchronously."""
    synchronous_mode_strict: bool | None = None
    """With synchronous_mode: refuse writes while there is no synchronous replica."""
    synchronous_node_count: Int32 | None = None
    """Number of synchronous replicas, with synchronous_mode."""
    ttl: Int32 | None = None
    """Lifetime of the leader lock in seconds, at least `loop_wait` + 2 * `retry_timeout`. 0 counts as
    absent. The minimum is 10 with pgherd's image and 20 with others.
    """


class Tls(ApiModel):
    """Secret and file names of the certificate, its key and its authority."""

    secret_name: str = Field(alias="secretName")
    """Secret mounted at `/tls` (database and pooler pods). Empty string disables the section. If the Secret is missing,
    the pods do not start."""
    ca_file: str | None = Field(default=None, alias="caFile")
    """CA file: `SSL_CA_FILE`; relative to `/tls`, or `/tlsca` with `caSecretName`."""
    ca_secret_name: str | None = Field(default=None, alias="caSecretName")
    """Secret with the CA, mounted at `/tlsca`; only with `caFile`."""
    certificate_file: str | None = Field(default=None, alias="certificateFile")
    """Certificate file, relative to `/tls` or absolute: `SSL_CERTIFICATE_FILE`."""
    private_key_file: str | None = Field(default=None, alias="privateKeyFile")
    """Key file, relative to `/tls` or absolute: `SSL_PRIVATE_KEY_FILE`."""


class ClientCertificate(ApiModel):
    """The certificate of one role."""

    required: bool | None = None
    """By default, the role logs in only with its certificate, and not through a pooler. False only issues the
    certificate, so that clients can get it first. Needs pgherd's image.
    """
