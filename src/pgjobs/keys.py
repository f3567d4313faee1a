"""All labels and annotations of pgherd: their keys, the objects that carry them, their writers and their purpose.

Each name is a plain string. A published key never changes, because it is stored in clusters, and operators and pods of
different releases read it. ``docs/reference/labels-and-annotations.md`` is generated from :data:`DECLARATIONS`. A test
fails if another module spells a key.
"""

from __future__ import annotations

from enum import Flag, auto
from typing import NamedTuple

PREFIX = "pgherd.io/"
"""The prefix of all keys but those that pgherd shares with the Zalando operator."""


class Writer(Flag):
    """The party that sets a key. ``COMMAND`` is the command line or the console, and ``POD`` is a member."""

    USER = auto()
    COMMAND = auto()
    OPERATOR = auto()
    POD = auto()


class Declaration(NamedTuple):
    """One label or annotation. ``purpose`` is Markdown."""

    key: str
    is_label: bool
    carrier: str
    writer: Writer
    purpose: str


DECLARATIONS: list[Declaration] = []


def _annotation(key: str, carrier: str, writer: Writer, purpose: str, variants: tuple[str, ...] = ("",)) -> str:
    """Declare an annotation, and return its key. A key with ``{}`` is a pattern for each of ``variants``."""
    DECLARATIONS.extend(Declaration(key.format(variant), False, carrier, writer, purpose) for variant in variants)
    return key


def _label(key: str, carrier: str, writer: Writer, purpose: str) -> str:
    DECLARATIONS.append(Declaration(key, True, carrier, writer, purpose))
    return key


_USER, _COMMAND, _OPERATOR, _POD = Writer
_CLUSTER, _STATEFULSET, _MEMBER, _CLAIM = "postgresql", "StatefulSet", "member pod", "PersistentVolumeClaim"
_SECRET, _POOLER, _ETCD_COPY = "Secret", "pooler Deployment", "ConfigMap with a copy of etcd"
_DIRECTIONS = ("import", "export")

# Set by users

CONTROLLER = _annotation(
    "acid.zalan.do/controller", _CLUSTER, _USER, "Only the operator with this `CONTROLLER_ID` manages the cluster."
)
MAINTENANCE_UNTIL = _annotation(
    "pgherd.io/maintenance-until",
    _CLUSTER,
    _USER | _COMMAND,
    "An RFC 3339 time until which maintenance is allowed outside the windows.",
)
CHECK_OVERRIDE = _annotation(
    "pgherd.io/check",
    _CLUSTER,
    _USER,
    "Overrides the check of a new pod template: `skip`, `skip-DIGEST` for one change, or `require`.",
)
FOLLOW_CONFIGURATION = _annotation(
    "pgherd.io/follow-configuration",
    _CLUSTER,
    _USER,
    "What an adopted cluster no longer keeps from the Zalando operator: `store`, `options` or `template`, separated by "
    "commas.",
)
RECOVERY_REVIEWED = _annotation(
    "pgherd.io/recovery-reviewed",
    _CLUSTER,
    _USER,
    "The time of the warning about a recovery that the user has dealt with.",
)
REFRESH_TEMPLATES = _annotation(
    "pgherd.io/refresh-templates", _CLUSTER, _USER, "A new value refreshes each entry of `spec.templates`."
)
TENANTS_REVIEWED = _annotation(
    "pgherd.io/tenants-reviewed",
    _CLUSTER,
    _USER,
    "Confirms that no PostgresDatabase of this cluster's previous source owns a database here. The status names the "
    "value, which is valid until the next switch between the clusters.",
)
CONNECTION_KEYS = _annotation(
    "pgherd.io/connection-keys",
    _SECRET,
    _USER,
    "With `false`, no connection keys are added. With `true`, all are added at once.",
)
RELEASE_VOLUME = _annotation(
    "pgherd.io/release-volume",
    _CLAIM,
    _USER,
    "With `true`, the pod of this deleted claim may end, although it may have the last copy of the data.",
)
ROLLING_UPDATE_FLAG = _annotation(
    "zalando-postgres-operator-rolling-update-required",
    "member pod, pooler pod",
    _USER | _OPERATOR,
    "With `true`, the pod is recreated.",
)

# Upgrades and restores

UPGRADE_SUCCEEDED_AT = _annotation(
    "last-major-upgrade-success", _CLUSTER, _OPERATOR, "The time at which the last major upgrade succeeded."
)
UPGRADE_FAILED_AT = _annotation(
    "last-major-upgrade-failure",
    _CLUSTER,
    _OPERATOR,
    "The time at which a major upgrade failed, was cancelled or was rolled back. None starts until it is removed.",
)
LOGICAL_UPGRADE = _annotation(
    "pgherd.io/logical-upgrade",
    _CLUSTER,
    _OPERATOR | _COMMAND,
    "The version that a logical upgrade serves. No upgrade in place starts for it, even if that operation vanishes.",
)
OPERATIONS_RUN = _annotation(
    "pgherd.io/operations-run",
    _CLUSTER,
    _OPERATOR,
    "The names of the declared operations that do not run again. The cluster's claims have a copy.",
)
CREATED_BY = _annotation(
    "pgherd.io/created-by",
    "PostgresOperation",
    _OPERATOR | _COMMAND,
    "`operator` or `command`. No file declares this operation, so the operator deletes it in time.",
)
PREVIOUS_DATA = _annotation(
    "pgherd.io/former-data",
    _MEMBER,
    _POD,
    "The previous data that an upgrade, restore or rollback has kept on the member's volume, as JSON.",
)
KEPT_COPIES = _annotation(
    "pgherd.io/kept-copies",
    _CLAIM,
    _OPERATOR,
    "The previous data on the volume, whether it has unique rows, and when it expires, as JSON. It outlives the pod.",
)
JOB_REPORT = _annotation(
    "pgherd.io/{}",
    _MEMBER,
    _POD | _OPERATOR,
    "The last report of this kind of job, as JSON. Restores and rollbacks share that of upgrades.",
    ("upgrade", "transfer", "migrate", "masking"),
)
UPGRADE_SCRIPT_REPORT = _annotation(
    "pgherd.io/upgrade-script",
    _MEMBER,
    _OPERATOR,
    "The report for Spilo's upgrade script, which the operator derives from the script's log.",
)
CRITICAL_OPERATION = _label(
    "critical-operation",
    _MEMBER,
    _POD | _OPERATOR,
    "With `true`, a disruption budget protects the pod during a bootstrap or an upgrade.",
)
WALG_BACKUP = _annotation(
    "pgherd.io/walg-backup",
    _MEMBER,
    _OPERATOR,
    "The last request for a base backup that WAL-G has completed in this pod of Spilo.",
)

# Imports and exports

TRANSFER_ID = _annotation(
    "pgherd.io/{}-id",
    _CLUSTER,
    _OPERATOR,
    "The id of the unfinished transfer. If its operation is deleted, the next one continues the work.",
    _DIRECTIONS,
)
TRANSFER_COMPLETED = _annotation(
    "pgherd.io/{}-completed",
    _CLUSTER,
    _OPERATOR,
    "Keeps a section from starting a second transfer. It is removed with the section.",
    _DIRECTIONS,
)
TRANSFER_MOVED = _annotation(
    "pgherd.io/{}-moved", _CLUSTER, _OPERATOR, "A digest of what the completed section asked to move.", _DIRECTIONS
)
TRANSFER_ABANDONED = _annotation(
    "pgherd.io/{}-abandon",
    _CLUSTER,
    _COMMAND,
    "The id of a transfer that may end without the other server.",
    _DIRECTIONS,
)
ADDED_USERS = _annotation(
    "pgherd.io/added-users",
    _SECRET,
    _COMMAND,
    "On the Secret with the other server's URL: the roles that the command has added to `spec.users`.",
)
REDIRECT = _label(
    "pgherd.io/redirect",
    _SECRET,
    _USER | _COMMAND,
    "Marks an application's Secret that the switch redirects. The value is the name of the cluster.",
)
REDIRECT_DATABASES = _annotation(
    "pgherd.io/redirect-databases",
    _SECRET,
    _USER | _COMMAND,
    "The databases, separated by commas, that the Secret's connections without a database name may use.",
)

# Standby clusters and clones

PROMOTION_NEEDS = _annotation(
    "pgherd.io/promotion-needs",
    _CLUSTER,
    _COMMAND,
    "The WAL that a promotion needs: a generation, a space, and a position in bytes.",
)
SOURCE_IS_GONE = _annotation(
    "pgherd.io/source-is-gone",
    _CLUSTER,
    _COMMAND,
    "Confirms that a silent source is gone. Each confirmation has a new value.",
)
SOURCE_HIBERNATED_AT = _annotation(
    "pgherd.io/source-hibernated-at",
    _CLUSTER,
    _OPERATOR,
    "The last WAL position of a stopped source, in bytes. `unknown` follows if it may have later commits.",
)
DELETION_CONFIRMED = _annotation(
    "pgherd.io/deletion-confirmed",
    _CLUSTER,
    _COMMAND,
    "The cluster's uid, after a person has confirmed that its deletion destroys its volumes and frees its name.",
)
CLONE_UNTIL = _annotation(
    "pgherd.io/look-until",
    _CLUSTER,
    _COMMAND | _OPERATOR,
    "The RFC 3339 time at which a temporary clone is deleted, with its volume.",
)
CLONE_LIFETIME = _annotation(
    "pgherd.io/look-for",
    _CLUSTER,
    _COMMAND,
    "The seconds that a temporary clone lives once it is ready. It is removed at that point.",
)
CLONE_REFRESH = _annotation(
    "pgherd.io/refresh",
    _CLUSTER,
    _COMMAND,
    "The UID of a temporary clone: delete it now, and keep its Secrets for the next clone of its name.",
)
CREATED_FOR_CLONE = _annotation(
    "pgherd.io/look", _CLAIM, _OPERATOR, "The UID of the temporary clone that the claim was created for."
)

# Changes and rollouts

APPLIED = _annotation(
    "pgherd.io/applied", "each object that pgherd applies", _OPERATOR, "A digest of the manifest that was applied last."
)
REFUSALS = _annotation(
    "pgherd.io/refusals", _CLUSTER, _OPERATOR, "The values that pgherd has tried and refused, as JSON."
)
ROLLOUT_GROUP = _label(
    "pgherd.io/rollout-group",
    _CLUSTER,
    _USER,
    "Orders changes that reach several clusters. Lower numbers go first, and clusters without the label last.",
)
ROLLOUT_SLOT = _annotation(
    "pgherd.io/update-turn", _CLUSTER, _OPERATOR, "The time at which the cluster took its rollout slot."
)
CHECK_RESULT = _annotation(
    "pgherd.io/check-result", _CLUSTER, _OPERATOR, "The result of the check of a new pod template, as JSON."
)
CHECK_OMISSIONS = _annotation(
    "pgherd.io/unchecked",
    "check pod",
    _OPERATOR,
    "What the cluster needs of an image, but the image check could not try.",
)
GUARDS_SORT_ORDER = _annotation(
    "pgherd.io/guards-sort-order",
    "check pod",
    _OPERATOR,
    "The change must not go ahead without the result of this check.",
)
TEMPLATE_DIGEST = _annotation(
    "pgherd.io/template",
    _MEMBER,
    _OPERATOR,
    "A digest of the template parts whose change requires a new pod. Each pod of pgherd has it.",
)
REQUESTED_IMAGES = _annotation(
    "pgherd.io/images",
    _MEMBER,
    _OPERATOR,
    "The images that the template requested: `container=image`, separated by commas.",
)
TEMPLATE_CHANGE = _annotation(
    "pgherd.io/template-change",
    _STATEFULSET,
    _OPERATOR,
    "The parts of the pod template that changed last, without their values.",
)
RESIZED_FROM = _annotation(
    "pgherd.io/resized-from",
    _STATEFULSET,
    _OPERATOR,
    "The template digests of pods that only need a resize, separated by commas.",
)
RESIZE = _annotation("pgherd.io/resize", _MEMBER, _OPERATOR, "The request to resize the running pod, as JSON.")
ROLLING_UPDATE_REASON = _annotation(
    "pgherd.io/rolling-update-reason",
    _MEMBER,
    _OPERATOR,
    "The reason for which the operator has flagged the pod for a rolling update.",
)
FUTILE_RESTART = _annotation(
    "pgherd.io/futile-restart",
    _MEMBER,
    _OPERATOR,
    "Restarts without effect: their number, the postmaster's start time, and their reason.",
)
POD_RETRIED_AT = _annotation(
    "pgherd.io/retried",
    _STATEFULSET,
    _OPERATOR,
    "The minute of the last retry of a refused pod, so that there is one per minute.",
)
DECLARED = _annotation(
    "pgherd.io/declared",
    _STATEFULSET,
    _OPERATOR,
    "The roles, databases and privileges that manifests have declared, so that they can be removed later.",
)
MANAGED_KEYS = _annotation(
    "pgherd.io/managed",
    _STATEFULSET,
    _OPERATOR,
    "The keys of Patroni's configuration that came from the manifest, so that they can be removed later.",
)
TAKEN_OVER = _annotation(
    "pgherd.io/taken-over",
    "StatefulSet, master Service",
    _OPERATOR,
    "Another operator created the cluster. The value is what the cluster keeps from it, as JSON. Both objects have "
    "it, since either may be replaced.",
)
INHERITANCE = _annotation(
    "pgherd.io/inheritance",
    "StatefulSet, master Service, claim",
    _OPERATOR,
    "The earlier defaults that the cluster keeps, as JSON. An adopted cluster has this only on its claims.",
)
JOB_POD_ENDED = _annotation(
    "pgherd.io/ended",
    "pod of a Job",
    _OPERATOR,
    "Wakes the kubelet when the operator ends the pod. The kubelet would overwrite a change of the status alone.",
)

# Volumes

LAST_LEADER_NUMBER = _annotation(
    "pgherd.io/led", _CLAIM, _OPERATOR, "The member was the last leader. The highest number of a cluster wins."
)
ARCHIVE_OF = _label(
    "pgherd.io/archive-of", "ConfigMap", _COMMAND, "The name of a deleted cluster. The ConfigMap names its own store."
)
ONLY_COPY = _label(
    "pgherd.io/only-copy",
    _CLAIM,
    _OPERATOR,
    "The cluster's name, while no backup is known to have its data. The namespace cannot be deleted then.",
)
PROTECTED = _label(
    "pgherd.io/protected",
    _CLAIM,
    _OPERATOR,
    "The cluster's name, while it has `spec.deletionProtection`. The namespace cannot be deleted then.",
)
STARTS_ALONE = _annotation(
    "pgherd.io/asleep", _CLAIM, _OPERATOR, "This is member 0, and no member has led since, so it starts alone."
)
STARTING = _annotation(
    "pgherd.io/starting",
    _CLAIM,
    _OPERATOR,
    "No member has led since the cluster was stopped. This member runs until one does.",
)
SWITCHOVER_POSTPONED = _annotation(
    "pgherd.io/switchover-postponed",
    _CLAIM,
    _OPERATOR,
    "A deletion still has to switch over from this member to member 0.",
)
WAL_CONSUMERS = _annotation(
    "pgherd.io/wal-consumers",
    _CLAIM,
    _OPERATOR,
    "The standby clusters and subscribers of a cluster that stops. Its last member waits for them.",
)
CREATED_FOR_WAL = _annotation(
    "pgherd.io/wal-volume",
    _CLAIM,
    _OPERATOR,
    "The claim belongs to `spec.walVolume`. A user's own claim may have such a name too.",
)
VOLUME_ADJUSTED = _annotation(
    "pgherd.io/volume",
    _CLAIM,
    _OPERATOR,
    "The settings that were applied through the provider's API, starting with the size.",
)
VOLUME_ASKED = _annotation(
    "pgherd.io/volume-asked", _CLAIM, _OPERATOR, "The time at which the operator observed that AWS modifies the volume."
)
NO_DATA = _annotation("pgherd.io/no-data", _STATEFULSET, _OPERATOR, "No member has had data yet.")

# Elections and Patroni's store

ELECTION_REPORT = _annotation(
    "pgherd.io/election",
    _MEMBER,
    _POD,
    "The report of a member that waits for data before its Patroni starts, as JSON.",
)
BOOTSTRAPPED_BY = _annotation(
    "pgherd.io/bootstrapped-by",
    "Patroni's config object",
    _POD,
    "The member that bootstraps. In etcd, it is a key of this name.",
)
WAL_END = _annotation(
    "pgherd.io/wal-end",
    "Patroni's leader object",
    _POD,
    "The WAL position at which the last primary has shut down cleanly, in bytes. Until then, it is `unknown`.",
)
ARCHIVED_END = _annotation(
    "pgherd.io/archived-end",
    "Patroni's leader object",
    _POD,
    "The value of `pgherd.io/wal-end`, if the archive of a deleted cluster can restore everything up to it.",
)
UNKNOWN_WAL_END = "unknown"
RECORDED_STORE = _annotation(
    "pgherd.io/store", "master Service", _OPERATOR, "The etcd in which Patroni keeps the cluster's state."
)
STORE_MOVING = _annotation(
    "pgherd.io/store-moving",
    _STATEFULSET,
    _OPERATOR,
    "The template has a new store, in which member 0 has not led yet.",
)
STORE_ERROR = _annotation("pgherd.io/store-error", _MEMBER, _POD, "The reason why the member cannot use etcd.")
COPY_OF = _annotation(
    "pgherd.io/copy-of",
    _ETCD_COPY,
    _POD,
    "Marks a copy of the state in etcd. The value is the prefix of the keys. Spilo makes no copies.",
)
LOCK_VERSION = _annotation(
    "pgherd.io/lock-version",
    _ETCD_COPY,
    _POD,
    "The version of the leader lock in etcd. A request to release the lock must name it.",
)
LAST_LEADER = _annotation(
    "pgherd.io/last-leader", _ETCD_COPY, _POD, "The last holder of the leader lock. It stays when the lock is released."
)
LAST_ETCD = _annotation(
    "pgherd.io/last-etcd", _ETCD_COPY, _POD, "The addresses of etcd that the last holder of the leader lock used."
)

# Restored namespaces

MADE_FOR = _annotation(
    "pgherd.io/made-for",
    _MEMBER,
    _OPERATOR,
    "The UID of the `postgresql` resource that the pod was made for. Only such a pod waits to be admitted.",
)
STAMP = _annotation(
    "pgherd.io/stamp",
    "member pod, Patroni's config object",
    _POD | _OPERATOR,
    "`NAMESPACE/UID` of this object. If it names another one, the object was restored from a backup.",
)
ADMISSION_REQUEST = _annotation(
    "pgherd.io/admission", _MEMBER, _POD, "The report of a restored member that waits to be admitted, as JSON."
)
LAST_RESTORE = _annotation(
    "pgherd.io/last-restore",
    "Patroni's config object",
    _OPERATOR,
    "Changes when a restored lock is deleted. Data from before that must be compared before it leads.",
)

# Faults that a primary reports

MISSING_FILES = _annotation(
    "pgherd.io/missing-files",
    _MEMBER,
    _POD,
    "For each database, the extensions and libraries that the image lacks, as JSON.",
)
INCOMPLETE_HELPERS = _annotation(
    "pgherd.io/incomplete-helpers",
    _MEMBER,
    _POD,
    "For each database, the helper objects that could not be created or updated, and why, as JSON.",
)
MISORDERED_INDEXES = _annotation(
    "pgherd.io/misordered-indexes",
    _MEMBER,
    _POD,
    "For each database, the indexes that are out of order and could not be rebuilt, as JSON.",
)
UNCHECKED_INDEXES = _annotation(
    "pgherd.io/unchecked-indexes", _MEMBER, _POD, "For each database, the indexes that may be out of order, as JSON."
)
CLOSED_GATE = _annotation(
    "pgherd.io/closed-gate",
    _MEMBER,
    _POD,
    "For each database, the unique indexes because of which the primary rejects its clients, as JSON.",
)
MISSING_STATISTICS = _annotation(
    "pgherd.io/missing-statistics", _MEMBER, _POD, "The databases in which `ANALYZE` has failed, as JSON."
)
OUTDATED_EXTENSIONS = _annotation(
    "pgherd.io/outdated-extensions",
    _MEMBER,
    _POD,
    "For each database, the extensions whose update after a major upgrade has failed, as JSON.",
)

# Services and poolers

READS = _label(
    "pgherd.io/reads",
    _MEMBER,
    _OPERATOR,
    "`serving` if the replica is within the limit of its lag, or `lagging`. The replica Service selects `serving`.",
)
LAG_CROSSED_AT = _annotation(
    "pgherd.io/lag-crossed-at",
    _MEMBER,
    _OPERATOR,
    "The time since which a serving replica has lagged, or a lagging one has kept up.",
)
ADDITIONAL_SERVICE = _label(
    "pgherd.io/additional-service",
    "Service",
    _OPERATOR,
    "The name of the entry in `spec.additionalServices`. By it, the operator finds Services that are no longer listed.",
)
SIDECAR_POOLER = _label("pgherd.io/pooler", _MEMBER, _OPERATOR, "With `sidecar`, the pooler's Services select the pod.")
POOLER_POD_ANNOTATIONS = _annotation(
    "pgherd.io/pod-annotations",
    _POOLER,
    _OPERATOR,
    "The keys of the annotations that the operator has put on the pooler's pods, separated by spaces.",
)
RELOADED_SETTINGS = _annotation(
    "pgherd.io/reloaded-settings",
    _POOLER,
    _OPERATOR,
    "The current values of the settings that the pooler's pods reload while they run.",
)
USER_LIST_VERSION = _annotation(
    "pgherd.io/user-list-version",
    "Secret, pooler pod",
    _OPERATOR,
    "How often a login in the pooler's user list has changed, and after the dot, how often its own password has.",
)

# Credentials

SECRET_CLUSTER = _annotation(
    "pgherd.io/cluster", _SECRET, _OPERATOR | _USER, "`NAMESPACE/NAME` of the cluster that the Secret belongs to."
)
SECRET_ORIGINAL = _annotation(
    "pgherd.io/secret",
    _SECRET,
    _OPERATOR,
    "`NAMESPACE/NAME` of the Secret on which its cluster was recorded. A copy has another name.",
)
SECRET_TENANT = _annotation(
    "pgherd.io/database",
    _SECRET,
    _OPERATOR,
    "`NAMESPACE/NAME` of the `PostgresDatabase`. Backup tools restore a Secret without its owner reference.",
)
ROTATED = _annotation(
    "pgherd.io/rotated", "Secret, pooler pod", _OPERATOR, "The time at which the login was rotated last."
)
ORIGINAL_REPLACED = _annotation(
    "pgherd.io/original-replaced",
    _SECRET,
    _OPERATOR,
    "The time at which a rotated login replaced the role's own password, which then expires.",
)
REPLACED_BY = _annotation(
    "pgherd.io/replaced-by", _SECRET, _OPERATOR, "On a previous Secret: the name of the Secret that replaced it."
)
PREVIOUS_SECRET_NAMES = _annotation(
    "pgherd.io/previous-secret-names",
    _STATEFULSET,
    _OPERATOR,
    "The forms of the names of previous Secrets, separated by commas.",
)
CONTESTED_NAMESPACES = _annotation(
    "pgherd.io/contested-namespaces",
    _STATEFULSET,
    _OPERATOR,
    "The namespaces in which another cluster had a Secret that this one needed.",
)
CLIENT_CERTIFICATE = _label(
    "pgherd.io/client-certificate",
    _SECRET,
    _OPERATOR,
    "Marks a client certificate. By it, the operator finds those that are no longer listed.",
)
RENEW_AFTER = _annotation("pgherd.io/renew-after", _SECRET, _OPERATOR, "The time at which a new certificate is due.")
CERTIFICATE_HOSTS = _annotation(
    "pgherd.io/hosts", _SECRET, _OPERATOR, "The names that the certificate is for, separated by commas."
)
WRITTEN_ROLE = _annotation(
    "pgherd.io/role-arn",
    "ServiceAccount",
    _OPERATOR,
    "A copy of the AWS role that pgherd added. Kubernetes tracks no managers for an account that was created empty.",
)

# The operator itself

RELEASE = _annotation(
    "pgherd.io/release", "CustomResourceDefinition", _OPERATOR, "The version of the operator that wrote the definition."
)
OPERATOR_ADDRESS = _annotation(
    "pgherd.io/api", "lock of the operators", _OPERATOR, "The URL of the HTTP API of the operator that holds the lock."
)
