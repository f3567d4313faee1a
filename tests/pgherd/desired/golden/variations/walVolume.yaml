StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              PGHERD_WAL_VOLUME:
                name: PGHERD_WAL_VOLUME
                value: use
            volumeMounts:
              /home/postgres/pgwal:
                name: pgwal
                mountPath: /home/postgres/pgwal
          exporter:
            volumeMounts:
              /home/postgres/pgwal:
                name: pgwal
                mountPath: /home/postgres/pgwal
    volumeClaimTemplates:
      pgwal:
        metadata:
          name: pgwal
          labels:
            application: spilo
            cluster-name: acid-demo
            team: acid
          annotations:
            pgherd.io/wal-volume: 'true'
        spec:
          accessModes:
          - ReadWriteOnce
          volumeMode: Filesystem
          resources:
            requests:
              storage: '4294967296'
          storageClassName: fast
