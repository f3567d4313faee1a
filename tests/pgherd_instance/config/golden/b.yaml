# Example B (spec objects 18): everything, ConfigMaps, certificates mounted, limit 2Gi. <ask> is the program that asks the
# pod's archiver.
scope: acid-shop
name: acid-shop-0
namespace: shop
kubernetes:
  scope_label: cluster-name
  role_label: spilo-role
  leader_label_value: master
  standby_leader_label_value: master
  labels: {application: spilo}
  bootstrap_labels: {critical-operation: "true"}
  bypass_api_service: true
bootstrap:
  post_init: /scripts/post_init.sh "zalandos" --bootstrap
  dcs:
    ttl: 30
    loop_wait: 10
    retry_timeout: 10
    maximum_lag_on_failover: 33554432
    failsafe_mode: false
    synchronous_mode: true
    synchronous_node_count: 1
    slots:
      cdc: {type: logical, database: shop, plugin: pgoutput}
    postgresql:
      use_pg_rewind: true
      use_slots: true
      cloned: true
      parameters:
        archive_mode: "on"
        archive_timeout: 1800s
        wal_level: hot_standby
        wal_log_hints: "on"
        wal_compression: "on"
        max_wal_senders: 10
        max_connections: "200"
        max_replication_slots: 10
        hot_standby: "on"
        tcp_keepalives_idle: 900
        tcp_keepalives_interval: 100
        log_line_prefix: '%t [%p]: [%l-1] %c %x %d %u %a %h '
        log_checkpoints: "on"
        log_lock_waits: "on"
        log_min_duration_statement: 500
        log_autovacuum_min_duration: 0
        log_connections: "on"
        log_disconnections: "on"
        log_statement: ddl
        log_temp_files: 0
        track_functions: all
        checkpoint_completion_target: 0.9
        autovacuum_max_workers: 5
        autovacuum_vacuum_scale_factor: 0.05
        autovacuum_analyze_scale_factor: 0.02
  method: clone_with_wale
  clone_with_wale:
    command: /scripts/clone_with_wale.sh
    environment: /run/etc/wal-e.d/env-clone-acid-shop-old
    recovery-target-time: "2025-03-01T10:00:00+00:00"
    recovery-target-timeline: latest
    recovery-target-inclusive: "true"
  initdb:
  - encoding: UTF8
  - locale: en_US.UTF-8
  - data-checksums
  - auth-host: scram-sha-256
  - auth-local: trust
log: {deduplicate_heartbeat_logs: true}  # ours: an idle member logs nothing
watchdog: {safety_margin: 3}  # ours: pgherd_instance/system/watchdog.py
restapi:
  listen: ':8008'
  connect_address: 10.2.0.8:8008
  authentication:
    username: pgherd
    password: 028472d77347ccd03356dfd502ddbd6443964357668307be9a26c11a5ef1897b
postgresql:
  use_unix_socket: true
  use_unix_socket_repl: true
  listen: '*:5432'
  connect_address: 10.2.0.8:5432
  data_dir: /home/postgres/pgdata/pgroot/data
  bin_dir: /usr/lib/postgresql/17/bin
  pgpass: /run/postgresql/pgpass
  parameters:
    archive_command: test -e pg_wal/archived/c9e72be348c6/%f || exec <ask> push %p
    summarize_wal: "on"  # ours: increments need it
    shared_buffers: 1GB
    unix_socket_directories: /run/postgresql
    logging_collector: "on"
    log_destination: csvlog
    log_directory: ../pg_log
    log_filename: postgresql-%u.log
    log_file_mode: "0644"
    log_rotation_age: 1d
    log_truncate_on_rotation: "on"
    ssl: "on"
    ssl_ca_file: /tls/ca.crt
    ssl_cert_file: /tls/tls.crt
    ssl_key_file: /tls/tls.key
    shared_preload_libraries: bg_mon,pg_stat_statements
    bg_mon.listen_address: '::'
    bg_mon.history_buckets: 120
    pg_stat_statements.track_utility: "off"
    extwlist.extensions: btree_gin,btree_gist,citext,extra_window_functions,first_last_agg,hll,hstore,hypopg,intarray,ltree,pgcrypto,pgq,pgq_node,pg_trgm,postgres_fdw,roaringbitmap,tablefunc,uuid-ossp,vector,timescaledb,pg_partman
    extwlist.custom_path: /scripts
  pg_hba:
  - hostssl all all 0.0.0.0/0 scram-sha-256
  - host all all 127.0.0.1/32 trust
  - local all postgres trust
  - local replication standby trust
  - hostssl replication standby all md5
  authentication:
    superuser: {username: postgres, password: superuser-password}
    replication: {username: standby, password: standby-password}
  callbacks:
    on_role_change: /scripts/on_role_change.sh zalandos true
    on_start: /scripts/on_role_change.sh zalandos true
  recovery_conf:
    restore_command: exec <ask> fetch %f %p
  create_replica_method: [wal_g, basebackup_fast_xlog]
  wal_g:
    command: /scripts/walg_restore.sh
    environment: /run/etc/wal-e.d/env
    threshold_megabytes: 102400
    threshold_backup_size_percentage: 30
    retries: 2
    no_leader: 1
  basebackup_fast_xlog:
    command: /scripts/basebackup.sh
    retries: 2
