"""Where our schemas and defaults differ from the Zalando operator's on purpose, each with its reason.

A test compares our schemas and defaults with the Zalando operator's, node by node, and fails on any difference that is
not listed here, and on any entry here that no longer is one. ``docs/zalando/compatibility.md`` prints the list.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pgherd.api.manifest.clone import P_TARGET
from pgherd.api.types import P_CPU_OR_EMPTY, P_MEMORY_ACCEPTED, P_MEMORY_OR_EMPTY, POSTGRES_VERSIONS
from pgherd.columns import UNPROCESSED


@dataclass(frozen=True)
class Difference:
    """``where`` is a regular expression for paths of the schema (``spec.users{}``, ``configuration.workers``).

    ``schema`` holds what our node says differently; empty for a difference in behaviour only.
    """

    where: str
    reference: str
    ours: str
    reason: str
    schema: Mapping[str, Any] = field(default_factory=dict)

    def concerns(self, path: str) -> bool:
        """True if the entry applies to this schema path."""
        return re.fullmatch(self.where, path) is not None


SCHEMA_DIFFERENCES: tuple[Difference, ...] = (
    Difference(
        r"spec\.postgresql\.version",
        "14 to 18",
        f"{POSTGRES_VERSIONS[0]} to {POSTGRES_VERSIONS[-1]}",
        "end-of-life clusters can be taken over and upgraded; a warning recommends the upgrade",
        {"enum": list(POSTGRES_VERSIONS)},
    ),
    Difference(
        r"spec\.patroni\.synchronous_mode",
        "true or false; off by default",
        "`quorum`, too; on by default, except in adopted clusters",
        "a failover keeps each commit. With `quorum` any replica can confirm one, so a slow replica delays nothing. "
        "Before Patroni 4, the cluster uses `true` instead",
        {"type": "", "enum": [True, False, "quorum"], "x-kubernetes-preserve-unknown-fields": True},
    ),
    Difference(
        r"spec\.users\{\}",
        "null removes the role",
        "null means no flags",
        "v1 and the documentation allow it, and a role must not vanish because of its notation",
        {"nullable": True},
    ),
    Difference(
        r"spec\.volume\.size|spec\.streams\[\]\.memory|spec\..*resources\.(limits|requests)\.(memory|hugepages-.*)",
        "refuses k",
        "accepts k, the suffix that Kubernetes itself reads",
        "K passes the original pattern but fails later; pgherd accepts both and writes a valid quantity",
        {"pattern": P_MEMORY_ACCEPTED},
    ),
    Difference(
        r"status",
        "only PostgresClusterStatus",
        "also conditions, observedGeneration and other details",
        "conditions explain the state; the default makes GitOps tools wait for the operator",
        {"x-kubernetes-preserve-unknown-fields": True, "default": UNPROCESSED},
    ),
    Difference(
        r"status\.PostgresClusterStatus",
        "required; Running after any successful sync",
        "optional; Updating while members restart, and SyncFailed without a reachable primary",
        "GitOps tools read it as the cluster's health",
        {"required": None},
    ),
    Difference(
        r"status\.(observedGeneration|observedConfiguration.*|rolledOutGeneration|readyMembers|members|selector|primary|runningVersion|dataVolumes.*|tuning.*|templates.*|tenants.*|audit.*|lastChange.*|conditions.*)",
        "not available",
        "available",
        "see status",
        {},
    ),
    Difference(
        r"spec\.init_containers\[\]",
        "not available",
        "available, free form",
        "the removed spelling of v1 is translated",
        {},
    ),
    Difference(
        r"configuration\.kubernetes\.pod_ids_from_platform",
        "not available: pooler pods always have fixed IDs",
        "available, off by default",
        "OpenShift refuses pods with fixed IDs",
        {},
    ),
    Difference(
        r"configuration\.connection_pooler\.connection_pooler_mount_token",
        "not available: pooler pods always mount the token",
        "off by default; existing pods lose the token when they are next replaced for a change",
        "the token may change Patroni's lock",
        {},
    ),
    Difference(
        r"spec\.podSecurityRestricted|configuration\.kubernetes\.pod_security_restricted",
        "not available: no database pod passes the restricted Pod Security Standard",
        "available, off by default",
        "needed in namespaces that enforce the standard",
        {},
    ),
    Difference(
        r"configuration\.kubernetes\.require_namespace_consent",
        "not available: any cluster can write Secrets into any namespace",
        "available, off by default",
        "lets a namespace refuse the Secrets of other teams' clusters",
        {},
    ),
    Difference(
        r"configuration\.kubernetes\.enable_last_copy_deletion",
        "not available: each deletion of the resource deletes its volumes and Secrets",
        "available, off by default: they stay unless a person confirms, or the archive has the last commit",
        "a pruned manifest must not destroy the only copy of the data",
        {},
    ),
    Difference(
        r"configuration\.kubernetes\.(enable_network_policies|network_policy_(clients|operators))",
        "not available: all ports of a pod are open to the network",
        "available; by default, only Patroni's port of Spilo is closed",
        "limits access to Patroni's API and the database",
        {},
    ),
    Difference(
        r"configuration\.etcd_(api_version|key_prefix|(ca|client_certificate|credentials)_secret)",
        "not available: only through the pods' variables",
        "available",
        "current etcd has no API version 2, and a shared etcd needs TLS and a login",
        {},
    ),
    Difference(
        r"spec\.connectionPooler\.sidecar",
        "not available: PgBouncer always has pods of its own",
        "available, off by default",
        "saves a network hop and pods if the pooler need not scale independently",
        {},
    ),
    Difference(
        r"spec\.postgresql\.tuning",
        "not available",
        "available, off by default",
        "PostgreSQL's defaults ignore the pod's limits and the size of its volume",
        {},
    ),
    Difference(
        r"spec\.connectionPooler\.startupOptions",
        "not available",
        "available; new clusters refuse such logins",
        "a dropped search_path sends statements to the wrong schema",
        {},
    ),
    Difference(
        r"spec\.(import|export)(\..*)?",
        "not available: a running external database needs manual steps",
        "moves running databases in or out by logical replication",
        "managed services refuse physical replication",
        {},
    ),
    Difference(
        r"spec\.hibernated",
        "not available: numberOfInstances 0 stops all members at once, while poolers and dumps keep running",
        "stops the whole cluster and resumes it unchanged",
        "nothing is lost, whichever member was the primary, and the number of members stays in the manifest",
        {},
    ),
    Difference(
        r"configuration\.kubernetes\.node_drain_taints",
        "not available: primaries leave only cordoned nodes",
        "primaries also leave nodes that Karpenter or the Cluster Autoscaler has tainted",
        "Karpenter never cordons, so the disruption budget would keep its nodes forever",
        {},
    ),
    Difference(
        r"configuration\.maintenance_window_operations",
        "not available: only version upgrades and switchovers for node drains wait for maintenance windows",
        "available, with the same two by default; rolling updates, restarts and poolers may wait, too",
        "users can choose which operations wait for a window",
        {},
    ),
    Difference(
        r"spec\.maxReplicaLag",
        "not available: the replica service leads to all replicas",
        "available, off by default",
        "readers can avoid stale data and keep working without replicas",
        {},
    ),
    Difference(
        r"spec\.extensions\b.*",
        "not available: another extension needs another database image",
        "available: extensions come in images of their own",
        "users can add an extension and keep the standard image",
        {},
    ),
    Difference(
        r"spec\.clone\.timestamp",
        "a restore needs a time",
        "the time may be `latest`",
        "after a disaster, the time of the last commit is unknown",
        {"pattern": P_TARGET},
    ),
    Difference(r"spec\.clone\.backup", "not available", "available", "the newest backup may have damaged data"),
    Difference(
        r"spec\.enableScheduledJobs",
        "not available: a clone runs the jobs and subscriptions of its source",
        "available; a new clone starts with both off",
        "a copy must not act on other systems as if it were its source",
        {},
    ),
    Difference(
        r"spec\.masking\b.*",
        "not available",
        "available, off by default",
        "teams need realistic test data without the personal data of production",
        {},
    ),
    Difference(
        r"spec\.(additionalServices|backup|clientCertificates|databaseOptions|spreadMembers|standby\.(delay|stop_at)"
        r"|deletionProtection|templates|tenants|userOptions|preparedDatabases.*\.defaultSchema)\b.*",
        "not available, or only through variables and manual steps",
        "available, off by default",
        "everyday needs belong in the manifest, where they are validated and forecast",
        {},
    ),
    Difference(
        r"spec\.connectionPooler\.(parameters|pod(Annotations|Labels)|priorityClassName|nodeAffinity|to\w+)\b.*",
        "not available: settings need a derived image, and poolers are scheduled like members",
        "available, off by default",
        "poolers often need other limits and nodes than the database",
        {},
    ),
    Difference(
        r"spec\.fastFailover",
        "not available",
        "available, off by default",
        "some users prefer a shorter outage to keeping the last transactions",
        {},
    ),
    Difference(
        r"spec\.synchronousTimeoutSeconds",
        "not available",
        "available; 4 by default, except in adopted clusters",
        "a shorter wal_sender_timeout would also disconnect logical consumers",
        {},
    ),
    Difference(
        r"spec\.enableServerCertificate|configuration\.enable_server_certificates",
        "not available: without a certificate of your own, pods use self-signed ones",
        "available, on by default for new clusters: signed by a per-cluster CA and renewed automatically",
        "clients can verify the server without extra certificate tools",
        {},
    ),
    Difference(
        r"spec\.walVolume\b.*",
        "not available: the WAL is on the data volume",
        "available, off by default",
        "commits do not wait behind other writes, and WAL cannot fill the data volume",
        {},
    ),
    Difference(
        r"spec\.volume\.maxSize",
        "not available: a volume grows only when the manifest changes",
        "available, off by default",
        "a full volume stops the database",
        {},
    ),
    Difference(
        r"spec\.grants\b.*",
        "not available: privileges are granted by hand",
        "available, off by default",
        "privileges are declared, granted again if missing, and revoked when removed from the list",
        {},
    ),
    Difference(
        r"spec\.removal\b.*",
        "not available: removed roles and databases are kept forever",
        "available; by default, removed roles are disabled",
        "what the manifest gave ends when it leaves",
        {},
    ),
    Difference(
        r"configuration\.max_updating_clusters",
        "not available: a new configuration restarts as many clusters at once as there are workers",
        "three clusters at a time; the rollout stops if one stays unhealthy",
        "a mistake in the configuration, or in a release, reaches a few clusters and not the fleet; 0 switches it off",
        {},
    ),
    Difference(
        r"spec\.enableBackupProof|configuration\.(enable_backup_proof|backup_proof_schedule)",
        "not available: backups are not verified",
        "available, off by default: the newest base backup is restored, and PostgreSQL's own programs verify it",
        "only a restore shows that a backup is usable",
        {},
    ),
    Difference(
        r"configuration\.logical_backup\.logical_backup_format",
        "not available: one file by pg_dumpall",
        "available, and the same by default",
        "several databases are dumped at once, and one of them can be restored alone",
        {},
    ),
    Difference(
        r"configuration\.sidecars",
        "an object, which the operator then cannot read",
        "a list of containers",
        "global sidecars cannot be used at all otherwise",
        {"type": "array", "x-kubernetes-preserve-unknown-fields": None},
    ),
    Difference(
        r"configuration\.users\.password_rotation_(interval|user_retention)",
        "a negative number passes the schema and stops the operator",
        "a negative number is refused by the API server",
        "the error is reported earlier, and no working object has such a value",
        {"minimum": 0},
    ),
    Difference(
        r"configuration\..*_cpu_(request|limit)",
        "refuses the empty string",
        "empty means none",
        "documented, and accepted by v1 and by the ConfigMap form",
        {"pattern": P_CPU_OR_EMPTY},
    ),
    Difference(
        r"configuration\..*_memory_(request|limit)",
        "refuses the empty string and k",
        "empty means none, k is accepted",
        "as for CPU, and as for amounts of memory in manifests",
        {"pattern": P_MEMORY_OR_EMPTY},
    ),
    Difference(
        r"configuration\.(kubernetes_use_configmaps|docker_image|users\.password_rotation_user_retention"
        r"|major_version_upgrade\.(major_version_upgrade_mode|minimal_major_version|target_major_version)"
        r"|kubernetes\.oauth_token_secret_name|logical_backup\.logical_backup_docker_image"
        r"|connection_pooler\.connection_pooler_image)",
        "the API server writes the default into the object",
        "the operator applies the same default",
        "1.x has other defaults, and would follow these after a return to it",
        {"default": None},
    ),
    Difference(
        r"configuration\.(enable_crd_validation|aws_or_gcp\.enable_ebs_gp3_migration(_max_size)?)",
        "removed in version 2",
        "accepted, without effect",
        "a configuration of 1.x can be applied again, as in `helm rollback`",
        {},
    ),
)
"""Differences of the CRDs."""

DEFAULT_DIFFERENCES: tuple[Difference, ...] = (
    Difference(
        r"kubernetes\.(secret_name_template|pdb_name_format)",
        "empty when the section kubernetes is missing, so that no cluster can be created",
        "the default of the schema",
        "there is no working configuration that this changes",
    ),
    Difference(
        r"patroni\.enable_patroni_failsafe_mode",
        "false",
        "true, except in adopted clusters",
        "an outage of the API server does not stop the writes",
    ),
)
"""Differences of effective defaults."""
