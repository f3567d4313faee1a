StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              SPILO_CONFIGURATION:
                value:
                  postgresql:
                    pg_hba:
                    - local all all trust
                  bootstrap:
                    initdb:
                    - auth-host: scram-sha-256
                    - auth-local: peer
                    - data-checksums: 'false'
                    - encoding: UTF8
                    - no-locale
dcs:
  ttl: 40
  loop_wait: 5
  retry_timeout: 5
  maximum_lag_on_failover: 16777217
  synchronous_mode: true
  synchronous_mode_strict: true
  synchronous_node_count: 2
  slots:
    a:
      database: x
      plugin: pgoutput
      type: logical
    b:
      type: physical
  failsafe_mode: true
