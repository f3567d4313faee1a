"""Where we differ from the reference on purpose, each with its reason.

A test compares our schemas and defaults with the reference's, node by node, and fails on any difference that is not
listed here, and on any entry here that no longer is one. ``docs/zalando/compatibility.md`` prints the list.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pgherd.api.types import P_CPU_OR_EMPTY, P_MEMORY_ACCEPTED, P_MEMORY_OR_EMPTY, POSTGRES_VERSIONS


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
        """Whether the entry speaks of this node."""
        return re.fullmatch(self.where, path) is not None


SCHEMA_DIFFERENCES: tuple[Difference, ...] = (
    Difference(
        r"spec\.postgresql\.version",
        "14 to 18",
        f"{POSTGRES_VERSIONS[0]} to {POSTGRES_VERSIONS[-1]}",
        "clusters of ended versions can be taken over and upgraded; a warning says that they should be",
        {"enum": list(POSTGRES_VERSIONS)},
    ),
    Difference(
        r"spec\.patroni\.synchronous_mode",
        "true or false",
        "`quorum`, too",
        "Patroni 4 knows it: any of the replicas confirms a commit, so a slow one holds up none. With an older Patroni "
        "the cluster uses `true`",
        {"type": "", "enum": [True, False, "quorum"], "x-kubernetes-preserve-unknown-fields": True},
    ),
    Difference(
        r"spec\.users\{\}",
        "null removes the role",
        "null means no flags",
        "v1 and the documentation allow it, and a role must not vanish for a spelling",
        {"nullable": True},
    ),
    Difference(
        r"spec\.volume\.size|spec\.streams\[\]\.memory|spec\..*resources\.(limits|requests)\.(memory|hugepages-.*)",
        "refuses k",
        "accepts k, the suffix that Kubernetes itself reads",
        "K passes the reference's pattern and then fails; we accept both and write what Kubernetes reads",
        {"pattern": P_MEMORY_ACCEPTED},
    ),
    Difference(
        r"status",
        "only PostgresClusterStatus",
        "conditions, observedGeneration and further facts beside it",
        "a person can see why; the word stays as it is",
        {"x-kubernetes-preserve-unknown-fields": True},
    ),
    Difference(
        r"status\.(observedGeneration|conditions.*)",
        "not there",
        "there",
        "see status",
        {},
    ),
    Difference(
        r"spec\.init_containers\[\]",
        "not there",
        "there, free form",
        "the removed spelling of v1 is translated",
        {},
    ),
    Difference(
        r"spec\.podSecurityRestricted|configuration\.kubernetes\.pod_security_restricted",
        "not there: no database pod passes the restricted Pod Security Standard",
        "there, off by default",
        "namespaces that enforce the standard; nothing changes for whoever does not ask",
        {},
    ),
    Difference(
        r"configuration\.kubernetes\.(enable_network_policies|network_policy_(clients|operators))",
        "not there: whoever reaches a pod reaches all of its ports",
        "there, off by default",
        "Patroni's API and the database are for those who need them",
        {},
    ),
    Difference(
        r"spec\.connectionPooler\.sidecar",
        "not there: PgBouncer always has pods of its own",
        "there, off by default",
        "one hop and some pods less, where a pooler need not scale by itself",
        {},
    ),
    Difference(
        r"spec\.hibernated",
        "not there: numberOfInstances 0 ends all members at once, and poolers and dumps go on",
        "there: a cluster that sleeps, and wakes as it was",
        "nothing is lost, whichever member led, and the number of members stays in the manifest",
        {},
    ),
    Difference(
        r"configuration\.maintenance_window_operations",
        "not there: version upgrades and switchovers for node drains wait for maintenance windows, all else does not",
        "there, with the same two by default; rolling updates, restarts and poolers may wait, too",
        "whoever has windows wants to choose what happens in them",
        {},
    ),
    Difference(
        r"spec\.fastFailover",
        "not there",
        "there, off by default",
        "whoever would rather lose the last rows than wait can say so",
        {},
    ),
    Difference(
        r"spec\.enableServerCertificate|configuration\.enable_server_certificates",
        "not there: without a certificate of your own, pods sign theirs themselves",
        "there, off by default: an authority of the cluster signs it, and it is renewed",
        "who connects can know that it is the database, without tools for certificates",
        {},
    ),
    Difference(
        r"spec\.volume\.maxSize",
        "not there: a volume grows when somebody changes the manifest",
        "there; without it everything is as in the reference",
        "a volume fills at night, and a full one stops the database",
        {},
    ),
    Difference(
        r"spec\.(grants|removal)\b.*",
        "not there: privileges are given by hand, and what leaves the manifest stays for ever",
        "there; without them everything is as in the reference",
        "who may do what is written down, comes back when it was lost, and ends when it is taken off the list",
        {},
    ),
    Difference(
        r"configuration\.max_updating_clusters",
        "not there: as many clusters as there are workers restart their members at once for a new configuration",
        "there: three at a time, and no more when one does not get well",
        "a mistake in the configuration, or in a release, reaches a few clusters and not the fleet; 0 switches it off",
        {},
    ),
    Difference(
        r"spec\.enableBackupProof|configuration\.(enable_backup_proof|backup_proof_schedule)",
        "not there: nobody knows whether a backup can be restored until it is needed",
        "there, off by default: each new base backup is restored, and PostgreSQL's own programs examine it",
        "a backup that was never restored is a hope",
        {},
    ),
    Difference(
        r"configuration\.logical_backup\.logical_backup_format",
        "not there: one file by pg_dumpall",
        "there, and the same by default",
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
        "it can be said earlier, and no working object holds one",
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
)
"""Differences of the CRDs."""

DEFAULT_DIFFERENCES: tuple[Difference, ...] = (
    Difference(
        r"kubernetes\.(secret_name_template|pdb_name_format)",
        "empty when the section kubernetes is missing, so that no cluster can be created",
        "the default of the schema",
        "there is no working configuration that this changes",
    ),
)
"""Differences of effective defaults."""

BEHAVIOUR_DIFFERENCES: tuple[Difference, ...] = (
    Difference(
        r"spec\.standby",
        "a changed, added or removed section changes the role of the running cluster at once",
        "the source is asked first: a standby is promoted when its source takes no writes any more and everything has "
        "arrived; a cluster that takes writes becomes a standby only of one that follows it",
        "two clusters that take writes lose rows to each other; pgherd promote --force and demote --force do not ask",
    ),
    Difference(
        r"spec\.preparedDatabases",
        "privileges are given once, when a database or a schema is created",
        "they are compared at every look: what is switched on later gets them, and what was lost is given again",
        "a login of later could read nothing; what a person took from a single table stays taken (decision 10)",
    ),
    Difference(
        r"spec\.preparedDatabases\.extensions",
        "created and moved",
        "also updated, when the programs of the server bring a newer version; timescaledb is left to people",
        "after an upgrade of the server an extension of the former version may not work",
    ),
    Difference(
        r"spec\.maintenanceWindows",
        "spaces around a window and one-digit minutes make the whole resource invalid; the process time zone counts",
        "they are read as meant; always UTC",
        "the schema lets them pass and the documentation says UTC",
    ),
    Difference(
        r"spec\.additionalVolumes\[\]\.volumeSource",
        "keys match in any case, unknown ones are ignored",
        "the same, and the published spelling is written into the pods",
        "the shipped example relies on it",
    ),
    Difference(
        r"spec\.(init_containers|pod_priority_class_name|useLoadBalancer|replicaLoadBalancer)",
        "version 2 drops them silently",
        "translated as version 1 did, with a warning",
        "manifests of version 1 carry over",
    ),
    Difference(
        r"configuration\.kubernetes\.infrastructure_roles_secrets",
        "four of eight fields are lost on import",
        "all are used",
        "they are in the schema and documented",
    ),
    Difference(
        r"configuration\.kubernetes\.(oauth_token_secret_name|infrastructure_roles_secret_name|pod_environment_configmap)",
        "an empty string stops the operator",
        "an empty string means none",
        "it says the same as leaving the key out",
    ),
    Difference(
        r"configuration\..*\.(pod_management_policy|external_traffic_policy|connection_pooler_mode|logical_backup_provider)",
        "an unknown word in a ConfigMap fails later, at each cluster",
        "the configuration is refused, with the accepted words",
        "it can be said earlier; the words that the reference takes as another one are taken so here, too",
    ),
    Difference(
        r"spec\.connectionPooler\.schema|configuration\.connection_pooler\.connection_pooler_schema",
        "stands in SQL as it is",
        "in lower case, as PostgreSQL reads a name without quotes; one that PgBouncer's query cannot say is refused",
        "function and query mean the same schema, and a manifest writes no SQL",
    ),
    Difference(
        r"spec\.connectionPooler\.user",
        "a reserved name falls back to the option for the role, but not for the Secret in the pods",
        "falls back everywhere, with a notice",
        "a pooler that logs in as the superuser is a hole",
    ),
    Difference(
        r"configuration\.teams_api\.enable_teams_api",
        "an API that does not answer fails the whole sync of a cluster; the URL of the default is asked, too",
        "the members that were known go on to count, and all else is done; teams.example.com means no API",
        "a service elsewhere must not keep a database from being mended",
    ),
    Difference(
        r"configuration\.teams_api\.enable_team_member_deprecation",
        "a login is taken after one look, also after an empty answer or a lost list; forgotten at a restart",
        "two looks have to agree, most people never lose it at once, and at most five in an hour",
        "a broken list must not lock a team out",
    ),
    Difference(
        r"spec\.usersWithSecretRotation",
        "a system role gets a new name, too, which its own pods do not know",
        "the superuser, replication and the role of event streams keep their names and get other passwords",
        "pods and programs know these roles by name",
    ),
    Difference(
        r"configuration\.users\.password_rotation_interval",
        "a shorter interval does not move a date that stands in a Secret already",
        "it does, when the date is farther away than the new interval",
        "who asks for shorter intervals does not want to wait for the end of a long one",
    ),
    Difference(
        r"configuration\.users\.password_rotation_user_retention",
        "looks for former logins only when a role rotates; one that owns something stays, which only the log says",
        "looks for them at every reading of the catalogues; what they own goes to their role first",
        "the retention is what it says",
    ),
    Difference(
        r"spec\.patroni\.(synchronous_mode|synchronous_node_count)",
        "when absent, Patroni is told off and 0 at every sync",
        "when absent, Patroni is left alone; what the manifest said before goes back to the default",
        "a mode that somebody set by hand is a decision",
    ),
    Difference(
        r"configuration\.kubernetes\.watched_namespace",
        "one namespace, or all",
        "several are possible, separated by commas",
        "rights can be given in some namespaces only",
    ),
    Difference(
        r"configuration\.workers",
        "threads; each waits for its cluster",
        "so many passes begin at once, and eight times as many may wait",
        "a cluster that does not answer holds up no other one",
    ),
    Difference(
        r"configuration\.logging_rest_api\.api_port",
        "the HTTP API",
        "the same paths, probes and metrics; no secret is shown, and `/config/` wants a token from elsewhere",
        "see docs/zalando/http-api.md and docs/monitoring.md",
    ),
    Difference(
        r"configuration\.timeouts\.resource_check_timeout",
        "how long an operation waits for pods before it fails",
        "how long the HTTP API calls a worker busy with a cluster in which nothing moves",
        "no pass waits: each looks anew, and comes back when something changes",
    ),
)
"""Differences that no schema shows."""
