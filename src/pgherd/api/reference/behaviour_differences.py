"""Where we behave differently from the Zalando operator on purpose, although the schemas agree."""

from __future__ import annotations

from pgherd.api.reference.differences import Difference

BEHAVIOUR_DIFFERENCES: tuple[Difference, ...] = (
    Difference(
        r"etcd_host",
        "one host, API version 2, and keys by the cluster's name alone; a change reaches one pod at a time",
        "several hosts; new clusters get API version 3, keys of their own and failsafe mode; a cluster with several "
        "members keeps its store",
        "clusters of one name would share a leader lock, and two stores elect two primaries",
    ),
    Difference(
        r"spec\.standby",
        "a changed, added or removed section changes the role of the running cluster at once",
        "the source is checked first: a standby is promoted once its source no longer accepts writes and all WAL has "
        "arrived; a cluster that accepts writes becomes a standby only of one that follows it",
        "two writable clusters diverge; pgherd promote --force and demote --force skip the check",
    ),
    Difference(
        r"spec\.databases",
        "a name with a hyphen is skipped",
        "a name can have hyphens, also that of a prepared database",
        "some applications require such a name",
    ),
    Difference(
        r"spec\.preparedDatabases",
        "privileges are granted once, when a database or a schema is created",
        "privileges are reconciled: roles added later get them, and missing ones are granted again",
        "a role added later could not read anything; privileges revoked by hand on a single table stay revoked",
    ),
    Difference(
        r"spec\.preparedDatabases\.extensions",
        "created and moved",
        "also updated when the server provides a newer version, except for timescaledb",
        "after an upgrade of the server an extension of the previous version may not work",
    ),
    Difference(
        r"spec\.maintenanceWindows",
        "spaces around a window and one-digit minutes make the whole resource invalid; the process time zone applies",
        "both are accepted; always UTC",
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
        "it is equivalent to omitting the key",
    ),
    Difference(
        r"configuration\..*\.(pod_management_policy|external_traffic_policy|connection_pooler_mode|logical_backup_provider)",
        "an unknown value in a ConfigMap fails later, at each cluster",
        "the configuration is refused, with the accepted values",
        "the error is reported earlier; values for which the Zalando operator has a fallback keep that fallback",
    ),
    Difference(
        r"spec\.connectionPooler\.(mode|maxDBConnections)",
        "the options decide: transaction mode and 60 connections",
        "a new cluster has session mode, with pools that follow max_connections; an adopted one keeps both",
        "transaction mode changes what SQL means",
    ),
    Difference(
        r"spec\.connectionPooler\.schema|configuration\.connection_pooler\.connection_pooler_schema",
        "inserted into SQL verbatim",
        "folded to lower case like an unquoted identifier; a name that PgBouncer's query cannot use is refused",
        "the function and the query use the same schema, and a manifest cannot inject SQL",
    ),
    Difference(
        r"spec\.connectionPooler\.user",
        "a reserved name falls back to the option for the role, but not for the Secret in the pods",
        "falls back everywhere, with a warning",
        "a pooler that logs in as the superuser is a security risk",
    ),
    Difference(
        r"configuration\.teams_api\.enable_teams_api",
        "an unreachable API fails the whole sync of a cluster; the default URL is also queried",
        "the last known members are kept and reconciliation continues; teams.example.com means no API",
        "an external service must not block the repair of a database",
    ),
    Difference(
        r"configuration\.teams_api\.enable_team_member_deprecation",
        "only with this option is LOGIN revoked: after one response, even an empty one or a lost list; the state is "
        "lost on restart",
        "LOGIN is also revoked without it, unless spec.removal.roles is keep; two responses must agree; LOGIN is never "
        "revoked from most members at once, and from at most five per hour",
        "a login must end with its membership, and a broken list must not lock a team out",
    ),
    Difference(
        r"spec\.users",
        "a removed role, a removed flag and nologin change no existing role",
        "an edit after the adoption disables the role, or revokes the flag",
        "what the manifest gave ends when it leaves",
    ),
    Difference(
        r"spec\.databases",
        "every role can connect to a new database",
        "a new database is closed to PUBLIC, except in an adopted cluster",
        "one application must not reach the functions and notifications of another",
    ),
    Difference(
        r"configuration\.users\.enable_password_rotation",
        "a new login has exactly the settings of its role; the role's original password stays valid",
        "a new login also has the settings role and pgherd.limits; the original password expires like a login",
        "a login acts as its role and follows its limits; a rotation must end the previous password",
    ),
    Difference(
        r"spec\.usersWithSecretRotation",
        "a system role gets a new name, too, which its own pods do not know; a new login owns the tables that it "
        "creates",
        "the superuser, replication and the role of event streams keep their names and get new passwords; a new login "
        "acts as its role, which gets the objects of earlier logins",
        "pods and programs know these roles by name; the next login must be able to use the tables",
    ),
    Difference(
        r"configuration\.users\.password_rotation_interval",
        "a shorter interval does not move a date that is already in a Secret",
        "it does, when the date is farther away than the new interval",
        "a shorter interval should apply without waiting for the longer one to end",
    ),
    Difference(
        r"configuration\.users\.password_rotation_user_retention",
        "old login roles are dropped only during a rotation, even the one that it has just replaced; one that owns "
        "objects is kept, which is only logged",
        "they are checked whenever the catalogs are read, but each stays for half an interval after the next login; "
        "their objects are first reassigned to the parent role; one with its own privileges is disabled",
        "the retention period is enforced, and clients have time to read the Secret again",
    ),
    Difference(
        r"spec\.patroni\.(synchronous_mode|synchronous_node_count)",
        "when absent, Patroni is told off and 0 at every sync",
        "when absent in an adopted cluster, Patroni is left alone; a removed setting returns to the default",
        "a mode that was set by hand should be kept",
    ),
    Difference(
        r"configuration\.kubernetes\.watched_namespace",
        "one namespace, or all",
        "several are possible, separated by commas",
        "permissions can be limited to some namespaces",
    ),
    Difference(
        r"configuration\.kubernetes\.persistent_volume_claim_retention_policy",
        "`when_deleted: delete` always applies",
        "`when_deleted: delete` is ignored if the StatefulSet has an owner and "
        "`enable_persistent_volume_claim_deletion` is off",
        "Kubernetes would delete the volumes that this option keeps",
    ),
    Difference(
        r"configuration\.workers",
        "threads; each waits for its cluster",
        "this many passes start at once, and eight times as many may wait",
        "an unresponsive cluster does not delay the others",
    ),
    Difference(
        r"configuration\.logging_rest_api\.api_port",
        "the HTTP API",
        "the same paths, probes and metrics; no secret is shown, and `/config/` requires a token from remote clients",
        "see docs/zalando/http-api.md and docs/monitoring.md",
    ),
    Difference(
        r"configuration\.timeouts\.pod_label_wait_timeout",
        "how long a rolling update waits for a new pod before it fails",
        "how long a changed pod may be pending before the last working configuration returns",
        "a failed update must not leave a member down",
    ),
    Difference(
        r"configuration\.timeouts\.resource_check_timeout",
        "how long an operation waits for pods before it fails",
        "how long the HTTP API reports a worker as busy with a cluster that makes no progress",
        "reconciliation never blocks; it runs again when something changes",
    ),
)
