"""Describes each condition and reason once. The operator, the commands, the console and the manual read this table."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, IntEnum, StrEnum, auto
from typing import NamedTuple

from pgherd.conditions.names import ConditionType, Reason

GRACE = 30.0
"""Seconds for which a condition stays as it is after its evidence has ended."""


class Topic(StrEnum):
    SERVING = auto()
    REPLICATION = auto()
    BACKUPS = auto()
    CHANGES = auto()


class Severity(IntEnum):
    """How much a reason matters. From ``PASSING`` on, it is a problem, and the cluster is not healthy."""

    ROUTINE = auto()
    """Not worth a line."""
    NOTE = auto()
    """Worth a line. It is good, or asked for, or another condition has the problem."""
    PASSING = auto()
    """Normal during a change."""
    WARNING = auto()
    """It may end by itself."""
    ACTION = auto()
    """It lasts until a user acts."""


class Witness(Enum):
    """Who must answer. On Kubernetes, the state that a member has published outlives it."""

    API_SERVER = auto()
    LOCK_HOLDER = auto()
    """The leader, or the lock that it renews."""
    LEADER = auto()
    ANY_MEMBER = auto()
    EACH_MEMBER = auto()


class Evidence(NamedTuple):
    """``age`` is the oldest that ``source`` can be while the condition is good, :data:`GRACE` included."""

    witness: Witness
    source: str
    age: str = "2 min"


class Meaning(NamedTuple):
    """One reason of one condition."""

    severity: Severity
    text: str
    cure: str = ""
    """The manual's page, if it is not the condition's."""
    names_edits: bool = False
    """True if an edit can be the cause, so that the message lists the fields of the last change."""


class Description(NamedTuple):
    """One condition. ``cure`` is a page of the manual, and ``good`` its status when all is well."""

    topic: Topic
    cure: str
    evidence: Evidence
    reasons: Mapping[str, Meaning]
    good: bool = True


ROUTINE, NOTE, PASSING, WARNING, ACTION = Severity
_NO_EVIDENCE = "runbooks/PostgresStateUnknown.md"

CONDITIONS: Mapping[str, Description] = {
    ConditionType.READY: Description(
        Topic.SERVING,
        "runbooks/PostgresTakesNoWrites.md",
        Evidence(Witness.LOCK_HOLDER, "The leader's own answer, or the renewal of its lock"),
        {
            Reason.PRIMARY_UP: Meaning(
                NOTE, "a member is the primary or the standby leader; the message names read-only mode"
            ),
            Reason.NO_PRIMARY: Meaning(ACTION, "no member accepts writes or is the standby leader"),
            Reason.CHECKING_INDEXES: Meaning(
                PASSING, "the primary rejects clients until it has checked its unique indexes", "sort-order.md"
            ),
            Reason.NO_ADDRESS: Meaning(ACTION, "a member accepts writes, but the primary Service does not lead to it"),
            Reason.OBJECT_MISSING: Meaning(
                ACTION, "no pod runs, because the manifest names an object that does not exist", "troubleshooting.md"
            ),
            Reason.REPLACED: Meaning(
                ACTION,
                "a standby was promoted in the place of this cluster, so it is read-only",
                "runbooks/PostgresTwoWriters.md",
            ),
            Reason.READ_ONLY: Meaning(
                ACTION,
                "the primary's volume is nearly full, so the database is read-only",
                "runbooks/PostgresVolumeFillsUp.md",
            ),
            Reason.NO_STANDBY: Meaning(
                ACTION, "commits wait, because synchronous_mode_strict is on and there is only one member"
            ),
            Reason.SWITCH_INCOMPLETE: Meaning(
                ACTION, "the cluster and its source are standbys of each other, so neither accepts writes"
            ),
            Reason.NO_INSTANCES: Meaning(NOTE, "the manifest asks for no members"),
            Reason.HIBERNATED: Meaning(NOTE, "the cluster is hibernated; pgherd wake starts it"),
            Reason.DATABASES_PENDING: Meaning(
                WARNING, "the new primary is up, but roles and databases are not created yet", "databases.md"
            ),
        },
    ),
    ConditionType.RESPONSIVE: Description(
        Topic.SERVING,
        "runbooks/PostgresSlow.md",
        Evidence(Witness.EACH_MEMBER, "Each member's samples of its sessions"),
        {
            Reason.AS_USUAL: Meaning(ROUTINE, "no member reports an incident"),
            Reason.SLOW: Meaning(ACTION, "sessions are delayed; the message names the member and the cause"),
            Reason.OUT_OF_MEMORY: Meaning(
                WARNING, "a member's container was killed for its memory in the last three minutes"
            ),
        },
    ),
    ConditionType.CONFIGURATION_VALID: Description(
        Topic.CHANGES,
        "runbooks/PostgresChangeStuck.md",
        Evidence(
            Witness.API_SERVER,
            "The manifest, and its changed parameters, tried on a scratch server in the primary's pod",
            "watched",
        ),
        {
            Reason.VALID: Meaning(ROUTINE, "the manifest is valid"),
            Reason.INVALID: Meaning(
                ACTION, "the manifest is invalid; pods keep running, and its usable parts can apply"
            ),
            Reason.VERSION_PAST_END_OF_LIFE: Meaning(
                NOTE, "this major version has reached end of life; upgrade it", "upgrades.md"
            ),
            Reason.EARLIER_IMAGE: Meaning(
                NOTE, "a member has an earlier image of pgherd, so no job replaces or deletes data", "updating.md"
            ),
            Reason.WARNINGS: Meaning(NOTE, "the manifest is valid, but part of it is skipped or corrected"),
        },
    ),
    ConditionType.DEGRADED: Description(
        Topic.SERVING,
        "runbooks/PostgresWithoutSpare.md",
        Evidence(Witness.API_SERVER, "Each member's own answer, pods and claims"),
        {
            Reason.STEP_FAILED: Meaning(
                ACTION,
                "a step of the last pass failed and will be retried",
                "runbooks/PostgresChangeStuck.md",
                names_edits=True,
            ),
            Reason.CLAIM_DELETED: Meaning(
                ACTION,
                "a member's volume is lost when its pod ends; the message says how to save the data",
                "runbooks/PostgresClaimDeleted.md",
            ),
            Reason.DATA_LOST: Meaning(
                ACTION, "the claims of all volumes that held the data were deleted", "disaster.md"
            ),
            Reason.INDEXES_OUT_OF_ORDER: Meaning(
                ACTION,
                "indexes have another sort order than the image, and could not be rebuilt",
                "runbooks/indexes-out-of-order.md",
            ),
            Reason.MEMBERS_UNHEALTHY: Meaning(
                WARNING, "members are missing, do not follow the primary, or have a failing container", names_edits=True
            ),
            Reason.POOLERS_UNHEALTHY: Meaning(
                WARNING, "pooler pods do not run, or cannot reach the primary", "pooling.md", names_edits=True
            ),
            Reason.STORE_UNREACHABLE: Meaning(WARNING, "members cannot use etcd; the message says why", "etcd.md"),
            Reason.UNKNOWN: Meaning(PASSING, "the members are unreachable", _NO_EVIDENCE),
            Reason.AS_WANTED: Meaning(ROUTINE, "all members are running and healthy"),
        },
        good=False,
    ),
    ConditionType.REPLICATING: Description(
        Topic.REPLICATION,
        "runbooks/PostgresReplicaLags.md",
        Evidence(
            Witness.EACH_MEMBER,
            "Each member's positions, compared with its source's. Before the first comparison, its WAL receiver's "
            "state",
        ),
        {
            Reason.AS_WANTED: Meaning(ROUTINE, "each member has all WAL that its source had a minute ago"),
            Reason.NOT_RECEIVING: Meaning(
                ACTION, "a member gets no current WAL; the message says since when, why, and how to fix it"
            ),
            Reason.NOT_REPLAYING: Meaning(ACTION, "a member does not apply the WAL that it gets"),
            Reason.NOT_DELAYED: Meaning(ACTION, "a delayed standby would replay DROP DATABASE at once"),
            Reason.NOT_SYNCHRONOUS: Meaning(
                ACTION, "commits wait for fewer replicas than declared, or for one that is not connected"
            ),
            Reason.TWO_WRITERS: Meaning(
                ACTION,
                "a promoted standby and its previous source both accept writes",
                "runbooks/PostgresTwoWriters.md",
            ),
            Reason.NOT_CHECKED: Meaning(NOTE, "a member's image does not report; only its stream is checked"),
            Reason.UNKNOWN: Meaning(PASSING, "a member is down, or has not compared its position yet", _NO_EVIDENCE),
        },
    ),
    ConditionType.DISK_SPACE: Description(
        Topic.SERVING,
        "runbooks/PostgresVolumeFillsUp.md",
        Evidence(Witness.EACH_MEMBER, "Each member's measurement of its volume"),
        {
            Reason.ENOUGH: Meaning(ROUTINE, "every member has enough disk space"),
            Reason.FILLING: Meaning(
                ACTION, "a volume is 80 % full, or will be full within days; the message names the member"
            ),
            Reason.READ_ONLY: Meaning(
                ACTION, "the primary's volume is nearly full; writes resume automatically once space is free"
            ),
        },
    ),
    ConditionType.RECOVERED: Description(
        Topic.BACKUPS,
        "runbooks/PostgresCommitsLeftBehind.md",
        Evidence(Witness.API_SERVER, "The report of the member that recovered", "that recovery"),
        {
            Reason.FROM_ARCHIVE: Meaning(NOTE, "the message names the source and the last commit"),
            Reason.ARCHIVE_NOT_REPLAYED: Meaning(
                ACTION, "a member was promoted although the archive may have later commits"
            ),
            Reason.COMMITS_SET_ASIDE: Meaning(ACTION, "a member keeps a copy of commits that a failover left behind"),
            Reason.REWIND_WAITS: Meaning(ACTION, "a member lacks the space for that copy, and stays down"),
        },
    ),
    ConditionType.ARCHIVING: Description(
        Topic.BACKUPS,
        "runbooks/PostgresArchiveStands.md",
        Evidence(Witness.LEADER, "The store's answers to the leader"),
        {
            Reason.ARCHIVED: Meaning(ROUTINE, "the primary's WAL reaches the archive"),
            Reason.NOT_ARCHIVED: Meaning(
                ACTION, "archiving fails; the message says why, and when the volume will be full", names_edits=True
            ),
            Reason.ARCHIVE_OFF: Meaning(ACTION, "the parameter archive_mode is off, so nothing is archived"),
            Reason.ARCHIVE_CONFLICT: Meaning(ACTION, "the archive belongs to another cluster, so nothing is archived"),
            Reason.ARCHIVE_SHARED: Meaning(NOTE, "WAL reaches the archive, but another cluster can write there too"),
            Reason.UNKNOWN: Meaning(
                PASSING, "Patroni is unreachable, or no leader has reached the archive in 70 seconds", _NO_EVIDENCE
            ),
        },
    ),
    ConditionType.BACKED_UP: Description(
        Topic.BACKUPS,
        "runbooks/PostgresBackupTooOld.md",
        Evidence(
            Witness.LEADER,
            "A member's hourly check of the archive. Each minute, the leader lists up to 7 backups of the newest "
            "chain and 4,000 later WAL files, in about 12 requests at most; a change starts a check",
            "3 h",
        ),
        {
            Reason.RESTORABLE: Meaning(NOTE, "the message gives the earliest point in time that can be restored"),
            Reason.NO_ARCHIVE: Meaning(
                NOTE, "no archive is configured, so the volumes have the only copy", "backup.md"
            ),
            Reason.NO_BACKUP: Meaning(PASSING, "the first base backup is not finished"),
            Reason.BACKUP_FAILED: Meaning(WARNING, "the last base backup failed", names_edits=True),
            Reason.NOT_RESTORABLE: Meaning(
                ACTION,
                "no backup leads to the latest data with the present credentials and keys",
                "runbooks/PostgresNotRestorable.md",
            ),
            Reason.COPY_BEHIND: Meaning(
                WARNING,
                "the first archive is sound, but its copy is five minutes behind or cannot be restored",
                "second-store.md#if-the-copy-is-behind",
            ),
            Reason.CORRUPT_PAGES: Meaning(
                ACTION,
                "the newest base backup has corrupt pages; the message names them",
                "runbooks/PostgresNotRestorable.md",
            ),
            Reason.ARCHIVE_OFF: Meaning(ACTION, "the parameter archive_mode is off, so no base backup is taken"),
            Reason.ARCHIVE_CONFLICT: Meaning(
                ACTION, "the archive belongs to another cluster, so no base backup is taken"
            ),
            Reason.UNKNOWN: Meaning(
                PASSING, "Patroni is unreachable, or no member has checked the backups in three hours", _NO_EVIDENCE
            ),
        },
    ),
    ConditionType.BACKUP_PROVED: Description(
        Topic.BACKUPS,
        "backup.md#backup-proofs",
        Evidence(Witness.API_SERVER, "The Job that restored a backup, and its stored proof", "its schedule"),
        {
            Reason.PROVED: Meaning(ROUTINE, "the message says which base backup was restored and verified"),
            Reason.NOT_PROVED: Meaning(
                ACTION, "the last restore test failed, could not run, or is overdue", names_edits=True
            ),
        },
    ),
    ConditionType.DUMPED: Description(
        Topic.BACKUPS,
        "backup.md",
        Evidence(Witness.API_SERVER, "The Job of the last logical backup", "its schedule"),
        {
            Reason.DUMP_COMPLETE: Meaning(ROUTINE, "the message says when the last logical backup was finished"),
            Reason.DUMP_FAILED: Meaning(
                ACTION,
                "the last Job of the schedule failed or is overdue; the message says what to do",
                names_edits=True,
            ),
            Reason.NO_DUMP: Meaning(NOTE, "the first logical backup is not finished"),
        },
    ),
    ConditionType.LOGS_SHIPPED: Description(
        Topic.BACKUPS,
        "platforms.md",
        Evidence(Witness.EACH_MEMBER, "Each member's last upload", "its schedule"),
        {
            Reason.SHIPPED: Meaning(ROUTINE, "each log that is due has been uploaded"),
            Reason.SHIPPING_FAILED: Meaning(
                WARNING, "logs wait on a volume or were lost, or a variable is invalid; the message says which"
            ),
        },
    ),
    ConditionType.REPLICATION_SLOTS: Description(
        Topic.REPLICATION,
        "debezium.md",
        Evidence(Witness.LEADER, "`pg_replication_slots` of the primary and of each streaming replica"),
        {
            Reason.SLOTS_EXIST: Meaning(
                ROUTINE, "every slot of spec.patroni.slots and spec.streams exists, and the replicas have their copies"
            ),
            Reason.SLOT_UNDECLARED: Meaning(
                NOTE, "a client's logical slot is not in spec.patroni.slots, so a failover loses it"
            ),
            Reason.SLOT_UNUSED: Meaning(
                NOTE, "no slot is missing, but a client's physical slot keeps WAL that nothing reads"
            ),
            Reason.SLOT_PENDING: Meaning(
                PASSING, "PostgreSQL allows a missing slot, and Patroni has not created it yet"
            ),
            Reason.SLOT_MISSING: Meaning(
                PASSING, "a slot is missing or unusable; the message names the field and the cause"
            ),
            Reason.SLOT_LOST: Meaning(
                ACTION, "a logical slot was lost with its unread changes; this stays until you confirm it"
            ),
            Reason.SLOT_NOT_COPIED: Meaning(PASSING, "a replica has no current copy of a slot that it should have"),
            Reason.NOT_CHECKED: Meaning(
                NOTE,
                "the primary has the slots, but a replica does not stream, or its image does not report its copies",
            ),
            Reason.UNKNOWN: Meaning(PASSING, "the operator cannot read the primary's slots", _NO_EVIDENCE),
        },
    ),
    ConditionType.PAUSED: Description(
        Topic.REPLICATION,
        "reference/commands.md#pgherd-resume",
        Evidence(Witness.ANY_MEMBER, "Patroni's configuration"),
        {
            Reason.MAINTENANCE_MODE: Meaning(PASSING, "Patroni is paused"),
            Reason.AUTOMATIC: Meaning(ROUTINE, "Patroni manages the members"),
            Reason.UNKNOWN: Meaning(PASSING, "Patroni is unreachable", _NO_EVIDENCE),
        },
        good=False,
    ),
    ConditionType.REPLICA_SERVICE: Description(
        Topic.REPLICATION,
        "connect.md#read-from-replicas",
        Evidence(Witness.ANY_MEMBER, "The labels and the answers of the selected pods"),
        {
            Reason.REPLICAS_SERVE: Meaning(
                ROUTINE, "the message names the replicas that serve reads, and those that lag too much"
            ),
            Reason.PRIMARY_SERVES: Meaning(
                PASSING, "no replica is within spec.maxReplicaLag, so the Service leads to the primary"
            ),
            Reason.NO_ENDPOINTS: Meaning(PASSING, "the Service leads to no pod that serves, so connections to it fail"),
            Reason.SINGLE_MEMBER: Meaning(ROUTINE, "the manifest asks for no replica"),
        },
    ),
    ConditionType.IN_SYNC: Description(
        Topic.CHANGES,
        "runbooks/PostgresDiffersFromManifest.md",
        Evidence(Witness.EACH_MEMBER, "Each member's `pg_settings` and files, the primary's catalogs, and the Secrets"),
        {
            Reason.AS_WANTED: Meaning(ROUTINE, "everything was compared, and nothing differs"),
            Reason.DIFFERS: Meaning(
                PASSING, "the message names each difference that pgherd does not repair, and its cure"
            ),
            Reason.NOT_CHECKED: Meaning(
                NOTE, "no difference is known, but the image or an option allows only some checks"
            ),
            Reason.UNKNOWN: Meaning(PASSING, "something could not be read, or a change is being applied", _NO_EVIDENCE),
        },
    ),
    ConditionType.ISOLATED: Description(
        Topic.SERVING,
        "clones.md",
        Evidence(Witness.LEADER, "The primary's catalogs and settings"),
        {
            Reason.TURNED_OFF: Meaning(NOTE, "the message names what is off, and how to turn it on"),
            Reason.JOBS_RUN: Meaning(PASSING, "scheduled jobs run although spec.enableScheduledJobs is false"),
            Reason.UNKNOWN: Meaning(PASSING, "the primary is unreachable", _NO_EVIDENCE),
        },
    ),
    ConditionType.SURVIVES_ZONE_LOSS: Description(
        Topic.REPLICATION,
        "availability.md",
        Evidence(Witness.LEADER, "The synchronous standbys, and their nodes' labels"),
        {
            Reason.OTHER_ZONE: Meaning(NOTE, "each commit waits for a member outside the primary's zone"),
            Reason.SAME_ZONE: Meaning(NOTE, "members in the primary's zone can confirm a commit alone"),
            Reason.ASYNCHRONOUS: Meaning(NOTE, "commits wait for no other member"),
            Reason.UNKNOWN: Meaning(NOTE, "there is no primary, or its node has no zone"),
        },
    ),
    ConditionType.PROGRESSING: Description(
        Topic.CHANGES,
        "runbooks/PostgresChangeStuck.md",
        Evidence(Witness.API_SERVER, "The plan for the cluster's objects", "watched"),
        {
            Reason.CREATING: Meaning(NOTE, "the cluster is being created"),
            Reason.UPDATING: Meaning(NOTE, "a change is being carried out"),
            Reason.DELETING: Meaning(NOTE, "the resource was deleted, and its objects are being removed"),
            Reason.BLOCKED: Meaning(
                NOTE, "a step is held back; the message says by what and until when", names_edits=True
            ),
            Reason.OTHERS_FIRST: Meaning(
                NOTE, "other clusters roll out an operator change first; the message says how to proceed"
            ),
            Reason.AS_WANTED: Meaning(ROUTINE, "nothing is left to do"),
            Reason.INVALID: Meaning(NOTE, "the manifest or a part of it is invalid, and is not applied"),
        },
        good=False,
    ),
    ConditionType.RECONCILING: Description(
        Topic.CHANGES,
        "gitops.md",
        Evidence(Witness.API_SERVER, "`Ready`, `Progressing`, `Degraded` and `ConfigurationValid`"),
        {
            Reason.CREATING: Meaning(NOTE, "the cluster is being created"),
            Reason.UPDATING: Meaning(NOTE, "a change is being rolled out, or waits for a maintenance window"),
            Reason.RECOVERING: Meaning(NOTE, "no change is under way, but members or poolers are not healthy"),
        },
        good=False,
    ),
    ConditionType.STALLED: Description(
        Topic.CHANGES,
        "gitops.md",
        Evidence(Witness.API_SERVER, "`Ready`, `Progressing`, `Degraded` and `ConfigurationValid`"),
        {
            Reason.INVALID: Meaning(NOTE, "the manifest cannot be used"),
            Reason.REFUSED: Meaning(NOTE, "a change needs the user's action; the message says which", names_edits=True),
            Reason.BLOCKED: Meaning(
                NOTE, "a change is held back, and nothing is under way that would end this", names_edits=True
            ),
            Reason.FAILING: Meaning(
                NOTE, "a step, a member or a pooler reports an error; `Unknown` for the first minute", names_edits=True
            ),
            Reason.UNHEALTHY: Meaning(
                NOTE,
                "members or poolers are not healthy, and no error is known; `Unknown` for ten minutes",
                names_edits=True,
            ),
        },
        good=False,
    ),
    ConditionType.ROLLED_OUT: Description(
        Topic.CHANGES,
        "scripts.md",
        Evidence(Witness.API_SERVER, "`Progressing`, `Reconciling` and `Stalled`"),
        {
            Reason.AS_WANTED: Meaning(ROUTINE, "each change is in effect, and the cluster is healthy"),
            Reason.UPDATING: Meaning(ROUTINE, "a change or a recovery is under way, or other clusters go first"),
            Reason.BLOCKED: Meaning(ROUTINE, "a change waits for the user or a maintenance window", names_edits=True),
            Reason.FAILING: Meaning(ROUTINE, "the cluster or its last change has failed", names_edits=True),
        },
    ),
}
"""The most urgent conditions come first. Without its evidence, any of them has the reason ``Unknown``."""
