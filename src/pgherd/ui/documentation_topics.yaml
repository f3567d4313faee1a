# Sections of the manual, with the words in which users ask for them. The manual has one word for each concept, and
# users have many: those of other products, of error messages, and of the symptom instead of the cause.
access#prepared-databases: owner writer reader app login default privileges, permission denied for schema public or table
access#grant-privileges: read-only user, analyst, give access, grant select, add user, permission denied, rights
access#restrict-client-addresses: pg_hba.conf no entry for host, ip allowlist whitelist, authentication method, scram md5
access#remove-roles-and-databases: delete user, drop database, revoke login, offboarding
access#teams: human users, groups, ldap oauth pam directory, developers access
access#log-in-as-yourself: personal temporary credentials, audit who, short-lived login
access#rotate-a-password: change reset password, credentials rotation, leaked, vault external secrets
applications: gitea synapse mlflow jupyterhub unleash, self-hosted software
audit: pgaudit audit trail, who changed deleted a row, search filter logs by role or time
availability: ha, automatic failover, how many replicas, patroni leader election
availability#replication-modes: synchronous asynchronous sync replication, quorum, zero data loss, rpo, durability
availability#survive-the-loss-of-a-zone: multi-az, anti-affinity, topology spread, different nodes, autoscaling hpa
availability#how-long-a-failover-takes: failover time downtime rto, primary crashes dies goes down, faster
availability#member-failures: split brain, replica broken, timeline diverged, pg_rewind, crash
availability#node-and-kubernetes-failures: drain cordon node maintenance, pdb eviction blocked, operator down, kubernetes upgrade
availability#full-volumes: autogrow automatic storage expansion
backup#set-up-backups: schedule retention, how long kept, manual on-demand backup now, wal archiving, list backups, snapshot, how often
backup#recover-a-table-or-database: accidentally dropped deleted table rows, get data back, undo mistake, truncate, single table
backup#restore-to-a-new-cluster: pitr point in time recovery, restore from backup, yesterday, timestamp
backup#restore-in-place: rewind revert existing cluster, overwrite, go back in time
backup#restore-a-stopped-or-deleted-cluster: accidentally deleted cluster namespace
disaster: lost kubernetes, recover everything, region lost, all volumes gone
second-store: offsite backups, two buckets, another provider, second repository, bucket lost, copybehind
namespace-backups: velero kasten, volume snapshots of a namespace
object-stores#a-shared-volume: nfs readwritemany, backups without an object store
backup#backup-proofs: verify test validate backups, know they actually work, restore test, corruption check
backup#if-the-store-is-unavailable: wal piling up, backup failing, s3 outage
backup#logical-backups: pg_dump pg_dumpall sql dump nightly, export data, pg_restore
backup#without-the-operator: wal-g pgbackrest barman
changes#forecast-a-change: dry run preview diff plan, will it restart, cause downtime
changes#apply-a-change: >-
  set change postgresql.conf parameters settings config, max_connections shared_buffers work_mem, tune, scale up down,
  add remove replica instance, stop pause hibernate shut down turn off overnight, save cost money, rolling update
changes#cpu-and-memory: resources requests limits, more ram cpu, vertical scaling, sizing
changes#operations: manual switchover failover, promote replica, change leader primary, restart, reinit rebuild replica
changes#maintenance-windows: schedule updates at night weekend, when
changes#change-the-operator-configuration: global settings defaults for all clusters, helm values, configmap
changes#volumes: increase expand resize grow shrink disk storage pvc size, storage class, iops
deletion: remove cluster keep data pvc, prevent accidental deletion, protection, finalizer stuck terminating
history: why did it restart fail over, what happened, who changed, audit events
fleet: audit many clusters, inventory compliance report, list versions superusers expiry, labels, canary rollout order
changes#the-command-line: cli kubectl plugin, shell completion, k9s
schema-changes#rehearse: test try schema migration before production, will alter table lock block, ddl dry run, writable clone
schema-changes#migrate: zero downtime schema migration, run alembic flyway django migrations safely, add column index, lock_timeout
clones: copy duplicate fork branch production prod database to staging dev test environment, refresh
standbys: disaster recovery dr, another second region site datacenter, cross-region multi-cluster replication
standbys#a-delayed-standby: delayed replica, recovery_min_apply_delay, time lag
standbys#if-the-source-is-lost: promote standby cluster, region outage
connect: minimal smallest example yaml manifest, first cluster, connect my app, hostname service name port, where is the password, credentials secret, environment variables
connect#connection-strings: url uri dsn jdbc database_url
connect#survive-the-loss-of-a-node: connections hang, timeout keepalive
connect#survive-a-failover-without-the-pooler: reconnect after failover, multi-host target_session_attrs
connect#read-from-replicas: read replica read-only endpoint, read write split, send read queries, scale reads, stale lag
connect#load-balancers-and-more-services: expose connect from outside the cluster, external public access, loadbalancer nodeport ingress
connect#from-your-workstation: psql shell laptop local machine, port-forward, dbeaver pgadmin, get superuser postgres password
console: ui gui web interface dashboard browser
console#for-a-team: sso oidc single sign-on login, ui authentication, keycloak okta
databases: create add new second database, new user role owner
databases#locale-and-encoding: collation utf8 charset icu sort order language
databases#sql-at-creation: init script initdb bootstrap seed data, run sql on startup, load schema
dumps#save-a-database: download local copy to laptop
dumps#load-a-dump: upload .sql file, pg_restore sample data
debezium: cdc kafka logical replication decoding slot publication, wal_level, stream changes
disk-space: pg_repack, shrink a bloated table, reclaim space after delete, vacuum full
drivers: django rails spring hibernate sqlalchemy prisma node go java python orm, self-signed certificate in chain
drivers#verify-the-server: enable tls ssl, encryption in transit, sslmode verify-full, ca, cert-manager, own custom certificate, x509 signed by unknown authority
drivers#client-certificates: mtls mutual tls, certificate authentication
etcd: need dcs consul external etcd
extensions: install enable extension, pgvector postgis timescaledb pg_cron pgaudit, shared_preload_libraries, not available
gitops: argocd flux helm wait, out of sync, health check, drift, terraform
images: own docker image, custom build, arm64, sbom cve signature, spilo
images#extensions: which extensions are included supported, postgis timescaledb pgvector, pg_cron scheduled jobs, pgaudit audit logging
images#user-ids: run as non-root, security context, read-only root filesystem, uid
import: migrate move existing external database into kubernetes, rds aurora cloud sql azure heroku supabase vm, minimal downtime
import#export: leave pgherd, move out
install#on-one-machine: try locally, make up, pip wheel
install#helm: install deploy operator helm chart, air-gapped offline private registry mirror, pull secret
install#namespaces-and-permissions: rbac rights, install without cluster-admin, watch single multiple namespaces, cluster-wide, multi-tenant
install#network-policies: firewall networkpolicy
updating: upgrade update the operator itself, new chart version
install#uninstalling: remove delete the operator
laptop: minikube kind macos docker desktop
limits#general: limitations not supported, known issues, maximum size, tablespaces, sharding
minor-updates: apply patch, minor version upgrade, security update cve, new image
monitoring: prometheus grafana datadog exporter, observability, servicemonitor podmonitor
monitoring#alerts: alerting alertmanager notifications rules
monitoring#logs: where are the postgres logs, view, slow query log, json loki, logging
object-stores#from-an-empty-bucket-to-a-proved-backup: configure backup to s3 minio ceph gcs azure blob bucket
object-stores#credentials: iam role irsa workload identity, access denied 403, service account keys
object-stores#encryption-and-object-lock: encrypt backups at rest, kms, immutable ransomware
platforms#service-meshes: istio linkerd envoy sidecar
platforms#log-shipping: archive logs to s3
pooling: enable pgbouncer connection pool pooler
pooling#settings: pool size, max_client_conn default_pool_size, configure pgbouncer
production: production ready best practices, recommended example manifest, go live
runbooks/PostgresConnectionsRunOut: fatal sorry too many clients already, remaining connection slots
runbooks/PostgresReplicaLags: replication lag, replica lagging behind, not catching up
runbooks/PostgresVolumeFillsUp: disk full, panic could not write to file, no space left on device, out of space, pg_wal growing, cannot execute insert in a read-only transaction
runbooks/PostgresTakesNoWrites: database is down, no primary leader master, outage, could not connect to server
runbooks/PostgresWithoutSpare: replica down not streaming, requested wal segment has already been removed
runbooks/PostgresArchiveStands: archive command failed, wal archiving stuck
runbooks/PostgresBackupTooOld: backup failed, last backup old missing
runbooks/PostgresClaimDeleted: pvc terminating
runbooks/PostgresCommitsLeftBehind: archivenotreplayed commitssetaside rewindwaits, diverged commits
runbooks/PostgresTwoWriters: twowriters, split brain between clusters
runbooks/PostgresNotRestorable: notrestorable corruptpages
runbooks/PostgresStandbyStale: stale standby
runbooks/PostgresDiffersFromManifest: drift, insync
runbooks/PostgresStateUnknown: condition unknown
runbooks/PostgresChangeStuck: manifest yaml changed but not applied, no effect, nothing happens, stuck updating, updatefailed syncfailed
runbooks/PostgresCertificateExpires: certificate has expired, renew
runbooks/PostgresTransactionIdsRunOut: xid wraparound, not accepting commands, must be vacuumed, freeze
runbooks/PgherdDoesNotWork: operator crashes, not reconciling
security: multi-tenancy isolation compliance, least privilege
security#secrets-in-other-namespaces: app in another different namespace, cross-namespace secret
slow-database: slow queries, high cpu load, performance latency, who is holding a lock, blocking deadlock, hanging, pg_stat_statements
slow-database#end-a-session: find kill terminate cancel long running queries, idle in transaction, pg_terminate_backend
slow-database#prevent-incidents: bloat vacuum autovacuum, missing unused index, table sizes, recommendations
slow-database#memory: oomkilled out of memory oom
sort-order: glibc icu collation version mismatch, reindex, corrupt index
support: which postgres kubernetes versions are supported, eol
branches: preview environment, pull request database, ephemeral ci database, copy of production, staging data
tenants: multi-tenant, self-service, postgresdatabase, shared between teams
transaction-pooling: prepared statement already exists does not exist, listen notify, advisory locks, set search_path, unsupported startup parameter
tutorial: quickstart, how to get started, first steps, walkthrough demo
troubleshooting: debug, not working, error, check status health, support bundle
troubleshooting#an-application-cannot-log-in: password authentication failed, cannot connect, connection refused
troubleshooting#a-new-installation-or-cluster-does-not-start: pod stuck pending creating, crashloopbackoff imagepullbackoff, not starting ready
upgrades: major version upgrade postgres, pg_upgrade, newer version, zero downtime
upgrades#roll-back: downgrade rollback failed upgrade
zalando/migrate: switch replace migrate from zalando postgres-operator
