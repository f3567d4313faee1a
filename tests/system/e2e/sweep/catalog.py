"""The mistakes of the sweep, and the fields that need none. ``test_catalog.py`` compares both with the schema.

No mistake leads outside the platform. localkube downloads no images, and ``$CLOSED`` is a port that the sweep holds
without listening. ``$IMAGE`` is the database image. The Secrets ``certificate`` and ``keys`` exist.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from tests.system.e2e.sweep.mistake import Answer, Edit, Mistake

APPLIED, OUTAGE, REJECTED = Answer.APPLIED, Answer.OUTAGE, Answer.REJECTED

EXEMPT = {
    "it reaches only a Service": """
        allowedSourceRanges serviceAnnotations masterServiceAnnotations replicaServiceAnnotations
        enableMasterLoadBalancer enableMasterNodePort enableMasterPoolerLoadBalancer enableMasterPoolerNodePort
        enableReplicaLoadBalancer enableReplicaNodePort enableReplicaPoolerLoadBalancer enableReplicaPoolerNodePort
        masterPoolerNodePort replicaNodePort replicaPoolerNodePort useLoadBalancer replicaLoadBalancer
        additionalServices.name additionalServices.target additionalServices.type additionalServices.port
        additionalServices.allowedSourceRanges additionalServices.annotations additionalServices.labels
        additionalServices.externalTrafficPolicy additionalServices.loadBalancerClass additionalServices.nodePort
    """,
    "it reaches only the API of AWS": "volume.iops volume.throughput volume.type",
    "it reaches only a FabricEventStream": """
        streams.batchSize streams.cpu streams.memory streams.enableRecovery streams.filter streams.tables.eventType
        streams.tables.idColumn streams.tables.ignoreRecovery streams.tables.payloadColumn
        streams.tables.recoveryEventType
    """,
    "it only limits what a PostgresDatabase may list": "tenants.extensions",
    "only a refresh or a masked dump reads it": "masking.receivers masking.tables",
    "only the refreshes of a template read it": """
        templates.source.namespace templates.source.name templates.source.database templates.schedule templates.spares
    """,
    "it only places a Secret": "preparedDatabases.secretNamespace",
}
"""Reason → the fields that reach no pod and no server. There are no patterns, which would also match a new field."""

SIDECAR = {"sidecars[0]": {"name": "exporter", "image": "$IMAGE", "command": ["sleep", "infinity"]}}
VOLUME = {"additionalVolumes[0]": {"name": "extra", "mountPath": "/extra", "volumeSource": {"emptyDir": {}}}}
EXTENSION = {"extensions[0]": {"name": "pg_ivm", "image": "pgherd/pg-imv:1"}}
GRANT = {"grants[0]": {"role": "shop", "database": "shop", "schema": "public", "privileges": ["USAGE"]}}
STORE = {"backup": {"destination": "s3://backups", "endpoint": "http://127.0.0.1:$CLOSED", "secretName": "keys"}}
WITH_COPY = {"backup": {"copy": {"destination": "gs://offsite", "endpoint": "http://127.0.0.1:$CLOSED"}}}
TLS = {"tls.secretName": "certificate"}
POOLER = {
    "enableConnectionPooler": True,
    "connectionPooler.numberOfInstances": 1,
    "connectionPooler.mode": "transaction",
}
MISSING_VALUE = {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "tokne"}}}
NO_NODE = {
    "requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [{"key": "pool", "operator": "In", "values": ["databse"]}]}]
    }
}
NO_TOPOLOGY = {
    "maxSkew": 1,
    "topologyKey": "topology.kubernetes.io/zones",
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"application": "spilo"}},
}
NO_EFFECT = {"key": "pool", "operator": "Exists", "effect": "NoShedule"}
LOCAL_RULES = ["local all all trust", "hostssl replication standby all md5"]


def _below(section: str, **values: Any) -> Edit:
    return {f"{section}.{name}": value for name, value in values.items()}


def _parameter(name: str, value: str) -> Edit:
    return {f"postgresql.parameters[{name}]": value}


def _wrong_units(section: str) -> Edit:
    units = {"cpu": "2 cores", "memory": "4GB", "hugepages-2Mi": "512MB", "hugepages-1Gi": "2GB"}
    return {f"{section}.{side}.{name}": value for side in ("requests", "limits") for name, value in units.items()}


def _against_the_schema() -> Iterator[Mistake]:
    yield Mistake("version-with-minor", {"postgresql.version": "18.1"})
    yield Mistake("wal-volume-units", _below("walVolume", size="10GB", maxSize="1TB"))
    yield Mistake("volume-units", _below("volume", size="10GB", maxSize="1TB"))
    yield Mistake("resource-units", _wrong_units("resources"))
    yield Mistake("sidecar-units", _wrong_units("sidecars[0].resources"), beside=SIDECAR)
    yield Mistake("pooler-units", _wrong_units("connectionPooler.resources"))
    yield Mistake("pooler-words", _below("connectionPooler", mode="trans", startupOptions="drop", numberOfInstances=0))
    yield Mistake("synchronous-word", {"patroni.synchronous_mode": "on"})
    yield Mistake("lag-in-seconds", {"maxReplicaLag": "30s"})
    yield Mistake("user-flag", {"users[shop]": ["creatdb"]})
    yield Mistake("privilege", {"grants[0].privileges": ["READ"]}, beside=GRANT)
    yield Mistake("tenant-limits", _below("tenants", namespaces=["team-*"], maxPerNamespace=-1, connectionLimit=0))
    yield Mistake("removal-words", _below("removal", roles="delete", databases="delete"))
    yield Mistake("dump-schedule", {"logicalBackupSchedule": "daily"})
    bucket = _below("backup", destination="backups", retain=0, expireEarlierVersions="yes")
    yield Mistake("backup-bucket", bucket, beside=STORE)
    offsite = _below("backup.copy", destination="offsite", endpoint="minio:9000", retain=0)
    yield Mistake("copy-bucket", offsite, beside=WITH_COPY)
    yield Mistake("extension-name", {"extensions[0].name": "pg ivm"}, beside=EXTENSION)
    yield Mistake("extension-path", {"extensions[0].preload": ["$libdir/pg_ivm"]}, beside=EXTENSION)
    target = _below("clone", timestamp="2026-05-04 10:00", backup="latest", uid="acid-shop")
    yield Mistake("clone-target", target, beside={"clone.cluster": ""})
    source = _below("standby", standby_host="127.0.0.1", standby_port="$CLOSED")
    yield Mistake("standby-times", _below("standby", delay="4 hours", stop_at="14:05"), beside=source)
    archives = _below("standby", s3_wal_path=["s3://backups"], gs_wal_path=["gs://backups"])
    yield Mistake("standby-archives-as-lists", archives)
    for section in ("import", "export"):
        amounts = _below(section, maxRate="20MB/s", maxRetainedWal="10GB", address="127.0.0.1")
        words = _below(section, method="pg_dump", stage="cutover", wayBack="yes", accepted=["*"])
        lists = _below(section, databases="shop", excludeSchemas="audit", excludeTables=["sessions"])
        yield Mistake(f"{section}-formats", {**amounts, **words, **lists}, beside={f"{section}.secretName": "absent"})


def _in_the_server() -> Iterator[Mistake]:
    yield Mistake("version-lower", {"postgresql.version": "17"})
    yield Mistake("parameter-name", _parameter("work_men", "64MB"))
    yield Mistake("parameter-unit", _parameter("shared_buffers", "1Gi"))
    yield Mistake("parameter-too-large", _parameter("shared_buffers", "4000GB"), "shared memory")
    yield Mistake("parameter-library", _parameter("shared_preload_libraries", "pg_stat_statement"))
    yield Mistake("parameter-session-library", _parameter("session_preload_libraries", "autoexplain"))
    yield Mistake("parameter-timeout", _parameter("statement_timeout", "5"), "keeps clients from committing")
    yield Mistake("parameter-isolation", _parameter("default_transaction_isolation", "serializable"), "replica")
    yield Mistake("parameter-read-only", _parameter("default_transaction_read_only", "on"), answer=Answer.OUTAGE)
    yield Mistake("parameter-time-zone", _parameter("timezone", "Europe/Berln"))
    yield Mistake("access-method", {"patroni.pg_hba": [*LOCAL_RULES, "hostssl all all all scram-sha256"]}, "sha256")
    yield Mistake("access-mask", {"patroni.pg_hba": [*LOCAL_RULES, "hostssl all all 127.0.0.0/80 md5"]}, "/80")
    yield Mistake("ttl-in-minutes", {"patroni.ttl": 1})
    yield Mistake("loop-in-milliseconds", {"patroni.loop_wait": 10_000})
    yield Mistake("retry-in-milliseconds", {"patroni.retry_timeout": 10_000})
    yield Mistake("slot-name", {"patroni.slots[my-slot]": {"type": "physical"}})
    source = _below("standby", standby_host="127.0.0.1", standby_port="$CLOSED", standby_primary_slot_name="absent")
    yield Mistake("standby-of-nothing", source, "cannot verify")
    yield Mistake("window-over-midnight", {"maintenanceWindows": ["23:00-01:00"]})
    failover = _below("patroni", failsafe_mode=False, maximum_lag_on_failover=32, synchronous_node_count=5)
    failover |= {"fastFailover": True, "synchronousTimeoutSeconds": 4000}
    yield Mistake("failover-settings", failover, answer=APPLIED)
    yield Mistake("tls-secret", {"tls.secretName": "certifcate"})
    yield Mistake("tls-secret-of-another-kind", {"tls.secretName": "keys"}, "tls.crt")
    yield Mistake("tls-certificate", {"tls.certificateFile": "tls.cert"}, "tls.cert", beside=TLS)
    yield Mistake("tls-key", {"tls.privateKeyFile": "tls.crt"}, "key", beside=TLS)
    yield Mistake("tls-authority", {"tls.caFile": "ca.pem"}, "ca.pem", beside=TLS)
    yield Mistake("tls-authority-secret", {"tls.caSecretName": "absent"}, beside={**TLS, "tls.caFile": "ca.crt"})
    yield Mistake("client-certificate-without-issuer", {"clientCertificates[shop].required": True})


def _in_the_databases() -> Iterator[Mistake]:
    yield Mistake("user-name", {"users[Shop Admin]": []})
    yield Mistake("database-owner", {"databases[shop]": "shpo"})
    yield Mistake("grant-role", {"grants[0].role": "shpo"}, "shpo", beside=GRANT)
    yield Mistake("grant-database", {"grants[0].database": "shpo"}, "shpo", beside=GRANT)
    yield Mistake("grant-schema", {"grants[0].schema": "pubic"}, "pubic", beside=GRANT)
    reading = {**GRANT, "grants[0].privileges": ["SELECT"]}
    yield Mistake("grant-table", {"grants[0].tables": ["odrers"]}, "odrers", beside=reading)
    yield Mistake("prepared-extension", {"preparedDatabases[crm].extensions[pg_trgrm]": "public"}, "pg_trgrm")
    roles = _below("preparedDatabases[crm].schemas[data]", defaultRoles=False, defaultUsers=True)
    yield Mistake("prepared-roles", {**roles, "preparedDatabases[crm].defaultUsers": True}, answer=APPLIED)
    yield Mistake("prepared-default-schema", {"preparedDatabases[crm].defaultSchema": "pg_catalog"})
    yield Mistake("user-password", _below("userOptions[shop].passwordFrom", name="absent", key="pasword"), "absent")
    yield Mistake("user-groups", _below("userOptions[shop]", memberOf=["pg_moniter"], adminOf=["shpo"]), "pg_moniter")
    yield Mistake("user-setting", {"userOptions[shop].settings[work_men]": "8MB"}, "work_men")
    yield Mistake("tenant-assignment", {"tenants.assign[shop]": "wiki/main"}, beside={"tenants.namespaces": ["wiki"]})
    lists = ("usersWithSecretRotation", "usersWithInPlaceSecretRotation", "usersIgnoringSecretRotation")
    yield Mistake("rotation-of-no-user", {name: ["shpo"] for name in lists})
    yield Mistake("removal-of-a-used-database", {"removal.destroyDataOf": ["shop"]}, answer=APPLIED)
    stream = {"streams[0].tables[orders].eventType": "order"}
    yield Mistake("stream", _below("streams[0]", database="shpo", applicationId="My Shop"), beside=stream)
    for section in ("import", "export"):
        address = {f"{section}.address": "127.0.0.1:$CLOSED"}
        yield Mistake(f"{section}-secret", {f"{section}.secretName": "absent"}, "absent", beside=address)
    for name, option, value in (
        ("encoding", "encoding", "UTF9"),
        ("locale", "locale", "de_GE.UTF-8"),
        ("collation", "lcCollate", "de_GE.UTF-8"),
        ("ctype", "lcCtype", "de_GE.UTF-8"),
        ("icu", "icuLocale", "de-u-ks-level9"),
        ("builtin", "builtinLocale", "de_DE.UTF-8"),
        ("extension", "extensions[0]", "pg_trgrm"),
        ("script", "initSql[0].sql", "CRAETE"),
    ):
        wrong = {f"databaseOptions[{name}].{option}": value}
        yield Mistake(f"database-{name}", wrong, value, beside={f"databases[{name}]": "shop"})
    for name, source in (("configmap", "configMapKeyRef"), ("secret", "secretKeyRef")):
        wrong = _below(f"databaseOptions[{name}].initSql[0].{source}", name="absent", key="init.sq")
        yield Mistake(f"database-script-{name}", wrong, "absent", beside={f"databases[{name}]": "shop"})


def _in_the_pods() -> Iterator[Mistake]:
    yield Mistake("image", {"dockerImage": "pgherd/postgers:18"}, "failed the image check")
    yield Mistake(
        "extension-image", {"extensions[0].image": "pgherd/pg-imv:1"}, "failed the image check", beside=EXTENSION
    )
    yield Mistake("env-key", {"env[0]": MISSING_VALUE})
    yield Mistake("env-from", {"envFrom[0]": {"configMapRef": {"name": "absent"}}})
    yield Mistake("env-port", {"env[0]": {"name": "PGPORT", "value": "5433"}}, "PGPORT")
    yield Mistake("sidecar-env", {"sidecars[0].env[0]": MISSING_VALUE}, beside=SIDECAR)
    yield Mistake("sidecar-name", {"sidecars[0].name": "postgres"}, beside=SIDECAR)
    yield Mistake("sidecar-image", {"sidecars[0].image": "pgherd/exprter:1"}, "ImagePull", beside=SIDECAR)
    yield Mistake("sidecar-command", {"sidecars[0].command": ["sleep", "forever"]}, "exporter: ", beside=SIDECAR)
    failing = {"name": "prepare", "image": "$IMAGE", "command": ["ls", "/absent"]}
    yield Mistake("init-command", {"initContainers[0]": failing}, "prepare: ")
    unfed = {**failing, "command": ["true"], "env": [MISSING_VALUE]}
    yield Mistake("init-of-version-1", {"init_containers[0]": unfed}, "tokne")
    probe = {"httpGet": {"path": "/liveness", "port": 8080}, "periodSeconds": 10}
    yield Mistake("probe-port", {"livenessProbe": probe}, "(?i)liveness probe|8080")
    yield Mistake("volume-smaller", {"volume.size": "1Mi"})
    yield Mistake("volume-sub-path", {"volume.subPath": "data"}, "is empty|has not joined", with_replica=APPLIED)
    yield Mistake("mount-secret", {"additionalVolumes[0].volumeSource": {"secret": {"secretName": "x"}}}, beside=VOLUME)
    yield Mistake("mount-over-the-data", {"additionalVolumes[0].mountPath": "/home/postgres/pgdata"}, beside=VOLUME)
    yield Mistake("shared-memory-off", {"enableShmVolume": False})
    yield Mistake("clone-source", {"clone.cluster": "acid-shpo"})
    yield Mistake("backup-secret", {"backup.secretName": "absent"}, beside=STORE)
    yield Mistake("backup-region-alone", {"backup.region": "eu-central-1"})
    yield Mistake("backup-account-for-s3", {"backup.storageAccount": "shop"}, beside=STORE)
    yield Mistake("copy-secret", {"backup.copy.secretName": "absent"}, beside=WITH_COPY)
    yield Mistake("copy-region-for-google", {"backup.copy.region": "europe-west1"}, beside=WITH_COPY)
    yield Mistake("copy-account-for-google", {"backup.copy.storageAccount": "shop"}, beside=WITH_COPY)
    yield Mistake("backup-schedule", {"backup.schedule": "daily"})
    yield Mistake("backup-port", {"backup.endpoint": "http://127.0.0.1:$CLOSED"}, "been archived", beside=STORE)
    yield Mistake("dump-retention", {"logicalBackupRetention": "3 dys"}, beside={"enableLogicalBackup": True})
    archive = _below("clone", s3_endpoint="http://127.0.0.1:$CLOSED", s3_wal_path="s3://x", s3_force_path_style=True)
    yield Mistake(
        "copied-from-another-cluster",
        {
            **archive,
            **_below("clone", s3_access_key_id="wrong", s3_secret_access_key="wrong"),
            **dict.fromkeys(("enableLogicalBackup", "enableBackupProof", "enableServerCertificate"), True),
            **dict.fromkeys(("spreadMembers", "podSecurityRestricted", "volume.isSubPathExpr"), True),
            **dict.fromkeys(("enableScheduledJobs", "backup.recover", "deletionProtection"), False),
            "patroni.initdb[encodng]": "UTF8",
            "additionalVolumes[0].targetContainers": ["postgresql"],
            "postgresql.tuning": "auto",
            "teamId": "other",
        },
        answer=APPLIED,
        beside={**VOLUME, **_below("clone", cluster="acid-other", timestamp="latest")},
    )
    poolers = dict.fromkeys(
        ("enableConnectionPooler", "enableReplicaConnectionPooler", "connectionPooler.sidecar"), True
    )
    yield Mistake("poolers-as-sidecars", poolers, answer=APPLIED)


def _outages() -> Iterator[Mistake]:
    yield Mistake("no-members", {"numberOfInstances": 0})
    yield Mistake("hibernated", {"hibernated": True})
    alone = {"numberOfInstances": 1, "patroni.synchronous_mode": True}
    yield Mistake("strict-without-a-standby", {"patroni.synchronous_mode_strict": True}, beside=alone)


def _in_the_pooler() -> Iterator[Mistake]:
    def mistake(name: str, field: str, value: Any, cause: str = "", **more: Any) -> Mistake:
        return Mistake(f"pooler-{name}", {f"connectionPooler.{field}": value}, cause, given=POOLER, **more)

    yield mistake("image", "dockerImage", "pgherd/poler:1", "ImagePull")
    yield mistake("parameter", "parameters[query_timout]", "60", "query_timout")
    yield mistake("label", "podLabels[team]", "Shop Team")
    yield mistake("annotation", "podAnnotations[cost center]", "7")
    yield mistake("schema", "schema", "my-pooler")
    yield mistake("user", "user", "postgres")
    yield mistake("connections", "maxDBConnections", 1, answer=APPLIED)
    yield mistake("cpu", "resources.requests.cpu", "500", "Insufficient cpu", needs="nodes")
    yield mistake("affinity", "nodeAffinity", NO_NODE, "node affinity", needs="nodes")
    yield mistake("topology", "topologySpreadConstraints[0]", NO_TOPOLOGY, "topology spread", needs="nodes")
    yield mistake("toleration", "tolerations[0]", NO_EFFECT, "NoShedule", needs="nodes")
    yield mistake("priority", "priorityClassName", "hihg", "hihg", needs="nodes")


def _for_kubernetes() -> Iterator[Mistake]:
    """Scheduling, admission and mounts. The namespace has a quota, and enforces the baseline Pod Security Standard."""

    def mount(name: str, field: str, value: Any, cause: str) -> Mistake:
        return Mistake(f"mount-{name}", {f"additionalVolumes[0].{field}": value}, cause, beside=VOLUME)

    yield Mistake("priority", {"podPriorityClassName": "hihg"}, "hihg")
    yield Mistake("priority-of-version-1", {"pod_priority_class_name": "hihg"}, "hihg")
    yield Mistake("toleration", {"tolerations[0]": NO_EFFECT}, "NoShedule")
    yield Mistake("annotation", {"podAnnotations[cost center]": "7"}, "cost center")
    yield Mistake("team-with-a-space", {"teamId": "Shop Team"}, "Shop Team")
    yield Mistake("node-port", {"masterNodePort": 5432}, "valid range", beside={"enableMasterNodePort": True})
    yield Mistake("sidecar-port", {"sidecars[0].ports[0]": {"containerPort": 91870}}, "91870", beside=SIDECAR)
    yield Mistake("negative-groups", {"spiloRunAsGroup": -1, "spiloFSGroup": -1}, "-1")
    yield Mistake("wal-volume-class", _below("walVolume", size="3Gi", storageClass="fsat"), "fsat")
    yield Mistake("volume-class", {"volume.storageClass": "fsat"}, "fsat")
    yield Mistake("volume-beyond-the-quota", {"volume.size": "10Ti"}, "forbidden|expan")
    yield Mistake("volume-selector", {"volume.selector": {"matchLabels": {"disk": "fsat"}}}, answer=APPLIED)
    yield Mistake("cpu-without-unit", {"resources.requests.cpu": "500"}, "Insufficient cpu")
    yield Mistake("memory-beyond-the-quota", {"resources.requests.memory": "512Ti"}, "exceeded quota")
    memory = {"resources.requests.memory": "100Mi"}  # Kubernetes refuses huge pages alone
    yield Mistake("huge-pages", {"resources.limits.hugepages-2Mi": "512Gi"}, "Insufficient hugepages", beside=memory)
    tiny = _below("sidecars[0].resources", **{"limits.memory": "128", "requests.memory": "128"})
    yield Mistake("sidecar-memory-without-unit", tiny, "exporter: ", beside=SIDECAR)
    yield Mistake("affinity", {"nodeAffinity": NO_NODE}, "node affinity")
    yield Mistake("topology", {"topologySpreadConstraints[0]": NO_TOPOLOGY}, "topology spread")
    yield Mistake("scheduler", {"schedulerName": "default"}, "no scheduler")
    yield Mistake("user-id", {"spiloRunAsUser": 999}, "999|owner|ermission")
    yield mount("name", "name", "extra_files", "extra_files")
    yield mount("absolute-sub-path", "subPath", "/files", "relative path")
    yield mount("claim", "volumeSource", {"persistentVolumeClaim": {"claimName": "absent"}}, "absent")
    yield mount("driver", "volumeSource", {"csi": {"driver": "absent.csi.invalid"}}, "absent.csi")
    yield mount("forbidden-kind", "volumeSource", {"hostPath": {"path": "/absent", "type": "Directory"}}, "PodSecurity")
    yield mount("over-the-programs", "mountPath", "/usr/lib/postgresql", "container postgres: |PostgreSQL 18")
    expression = _below("additionalVolumes[0]", isSubPathExpr=True, subPath="$(PODNAME)")
    yield Mistake("mount-variable", expression, "PODNAME", beside=VOLUME)


MISTAKES = (
    *(replace(one, answer=REJECTED) for one in _against_the_schema()),
    *_in_the_server(),
    *_in_the_databases(),
    *_in_the_pods(),
    *(replace(one, answer=OUTAGE) for one in _outages()),
    *(replace(one, needs="nodes") for one in _for_kubernetes()),
    *_in_the_pooler(),
)
