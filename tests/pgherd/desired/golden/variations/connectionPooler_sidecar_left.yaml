StatefulSet/acid-demo:
  spec:
    template:
      metadata:
        labels:
          pgherd.io/pooler: sidecar
      spec:
        containers:
          order:
          - postgres
          - connection-pooler
          connection-pooler:
            name: connection-pooler
            image: ghcr.io/zalando/postgres-operator/pgbouncer:v2.0.1
            ports:
            - containerPort: 6432
            readinessProbe:
              tcpSocket:
                port: 6432
              periodSeconds: 1
            env:
            - name: CONNECTION_POOLER_DEFAULT_SIZE
              value: '44'
            - name: CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS
              value: extra_float_digits
            - name: CONNECTION_POOLER_GATE_PORT
              value: '8009'
            - name: CONNECTION_POOLER_MAX_CLIENT_CONN
              value: '10000'
            - name: CONNECTION_POOLER_MAX_DB_CONN
              value: '44'
            - name: CONNECTION_POOLER_MIN_SIZE
              value: '22'
            - name: CONNECTION_POOLER_MODE
              value: session
            - name: CONNECTION_POOLER_PATIENCE
              value: '0'
            - name: CONNECTION_POOLER_PORT
              value: '6432'
            - name: CONNECTION_POOLER_RESERVE_SIZE
              value: '0'
            - name: PGHOST
              value: acid-demo
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef:
                  name: pooler.acid-demo.credentials.postgresql.acid.zalan.do
                  key: password
            - name: PGPORT
              value: '5432'
            - name: PGSCHEMA
              value: pooler
            - name: PGUSER
              valueFrom:
                secretKeyRef:
                  name: pooler.acid-demo.credentials.postgresql.acid.zalan.do
                  key: username
            resources:
              requests:
                cpu: 1/2
                memory: '104857600'
              limits:
                cpu: '1'
                memory: '104857600'
            volumeMounts:
            - name: acid-demo-pooler-u
              mountPath: /etc/pgbouncer/userlist.txt
              subPath: userlist.txt
              readOnly: true
            securityContext:
              allowPrivilegeEscalation: false
              runAsUser: 100
              runAsGroup: 101
        volumes:
          order:
          - dshm
          - acid-demo-pooler-u
          acid-demo-pooler-u:
            name: acid-demo-pooler-u
            secret:
              secretName: acid-demo-pooler-u
