# Example C (spec objects 19): standby of a remote primary and its archive, Endpoints, limit 500Mi. The restore command is
# the same for all members; its variable is empty in a container.
scope: acid-dr
name: acid-dr-0
namespace: dr
kubernetes:
  scope_label: cluster-name
  role_label: spilo-role
  leader_label_value: master
  standby_leader_label_value: master
  labels: {application: spilo}
  bootstrap_labels: {critical-operation: "true"}
  bypass_api_service: true
  use_endpoints: true
  pod_ip: 10.2.0.9
  ports:
  - {port: 5432, name: postgresql}
bootstrap:
  post_init: /scripts/post_init.sh "zalandos" --bootstrap
  dcs:
    standby_cluster:
      create_replica_methods: [bootstrap_standby_with_wale, basebackup_fast_xlog]
      restore_command: >-
        envdir "$PGHERD_POD_ROOT/run/etc/wal-e.d/env-standby" "$PGHERD_POD_ROOT/scripts/restore_command.sh" "%f" "%p"
      host: acid-shop.shop
      port: "5432"
    ttl: 30
    loop_wait: 10
    retry_timeout: 10
    maximum_lag_on_failover: 33554432
    failsafe_mode: false
    postgresql:
      use_pg_rewind: true
      use_slots: true
      parameters:
        archive_mode: "on"
        archive_timeout: 1800s
        wal_level: hot_standby
        wal_log_hints: "on"
        wal_compression: "on"
        max_wal_senders: 10
        max_connections: 100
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
  connect_address: 10.2.0.9:8008
  authentication:
    username: pgherd
    password: 028472d77347ccd03356dfd502ddbd6443964357668307be9a26c11a5ef1897b
postgresql:
  use_unix_socket: true
  use_unix_socket_repl: true
  listen: '*:5432'
  connect_address: 10.2.0.9:5432
  data_dir: /home/postgres/pgdata/pgroot/data
  bin_dir: /usr/lib/postgresql/17/bin
  pgpass: /run/postgresql/pgpass
  parameters:
    archive_command: /bin/true
    shared_buffers: 100MB
    unix_socket_directories: /run/postgresql
    logging_collector: "on"
    log_destination: csvlog
    log_directory: ../pg_log
    log_filename: postgresql-%u.log
    log_file_mode: "0644"
    log_rotation_age: 1d
    log_truncate_on_rotation: "on"
    ssl: "on"
    ssl_cert_file: /run/certs/server.crt
    ssl_key_file: /run/certs/server.key
    shared_preload_libraries: bg_mon,pg_stat_statements,pgextwlist,pg_auth_mon,set_user,timescaledb,pg_cron,pg_stat_kcache
    bg_mon.listen_address: '::'
    bg_mon.history_buckets: 120
    pg_stat_statements.track_utility: "off"
    extwlist.extensions: btree_gin,btree_gist,citext,extra_window_functions,first_last_agg,hll,hstore,hypopg,intarray,ltree,pgcrypto,pgq,pgq_node,pg_trgm,postgres_fdw,roaringbitmap,tablefunc,uuid-ossp,vector,timescaledb,pg_partman
    extwlist.custom_path: /scripts
  pg_hba:
  - local all all trust
  - hostssl all +zalandos 127.0.0.1/32 pam
  - host all all 127.0.0.1/32 md5
  - hostssl all +zalandos ::1/128 pam
  - host all all ::1/128 md5
  - local replication standby trust
  - hostssl replication standby all md5
  - hostnossl all all all reject
  - hostssl all +zalandos all pam
  - hostssl all all all md5
  authentication:
    superuser: {username: postgres, password: superuser-password}
    replication: {username: standby, password: standby-password}
  callbacks:
    on_role_change: /scripts/on_role_change.sh zalandos true
  create_replica_method: [basebackup_fast_xlog]
  bootstrap_standby_with_wale:
    command: /scripts/walg_restore.sh
    environment: /run/etc/wal-e.d/env-standby
    threshold_megabytes: 102400
    threshold_backup_size_percentage: 30
    retries: 2
    no_leader: 1
  basebackup_fast_xlog:
    command: /scripts/basebackup.sh
    retries: 2
