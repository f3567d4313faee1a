Secret/ops.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: ops.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: ops
    password: x
Secret/pooler.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: pooler.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: db-connection-pooler
      cluster-name: acid-demo
      connection-pooler: acid-demo-pooler
  type: Opaque
  stringData:
    username: pooler
    password: <64 random alphanumerics>
Secret/acid-demo-pooler-u:
  apiVersion: v1
  kind: Secret
  metadata:
    name: acid-demo-pooler-u
    namespace: pg-demo
    labels:
      application: db-connection-pooler
      cluster-name: acid-demo
      team: acid
      connection-pooler: acid-demo-pooler
      spilo-role: master
  type: Opaque
  stringData:
    userlist.txt: '"pooler" "<64 random alphanumerics>"

      "ops" "x"

      '
Service/acid-demo-pooler:
  apiVersion: v1
  kind: Service
  metadata:
    name: acid-demo-pooler
    namespace: pg-demo
    labels:
      application: db-connection-pooler
      cluster-name: acid-demo
      connection-pooler: acid-demo-pooler
  spec:
    type: ClusterIP
    selector:
      application: spilo
      cluster-name: acid-demo
      pgherd.io/pooler: sidecar
    ports:
    - name: acid-demo-pooler
      port: 5432
      targetPort: 6432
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
            - name: CONNECTION_POOLER_CLIENT_CA_FILE
              value: /tls/ca.crt
            - name: CONNECTION_POOLER_CLIENT_TLS_CRT
              value: /tls/tls.crt
            - name: CONNECTION_POOLER_CLIENT_TLS_KEY
              value: /tls/tls.key
            - name: CONNECTION_POOLER_DEFAULT_SIZE
              value: '3'
            - name: CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS
              value: extra_float_digits
            - name: CONNECTION_POOLER_GATE_PORT
              value: '8009'
            - name: CONNECTION_POOLER_MAX_CLIENT_CONN
              value: '10000'
            - name: CONNECTION_POOLER_MAX_DB_CONN
              value: '3'
            - name: CONNECTION_POOLER_MIN_SIZE
              value: '1'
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
            - name: demo-tls
              mountPath: /tls
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              runAsUser: 100
              runAsGroup: 101
          postgres:
            env:
              SSL_CA_FILE:
                name: SSL_CA_FILE
                value: /tls/ca.crt
              SSL_CERTIFICATE_FILE:
                name: SSL_CERTIFICATE_FILE
                value: /tls/tls.crt
              SSL_PRIVATE_KEY_FILE:
                name: SSL_PRIVATE_KEY_FILE
                value: /tls/tls.key
            volumeMounts:
              /run:
                name: writable-run
                mountPath: /run
              /tls:
                name: demo-tls
                mountPath: /tls
              /tmp:
                name: writable-tmp
                mountPath: /tmp
            securityContext:
              capabilities:
                drop:
                - ALL
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
        volumes:
          order:
          - dshm
          - demo-tls
          - writable-run
          - writable-tmp
          - acid-demo-pooler-u
          demo-tls:
            name: demo-tls
            secret:
              secretName: demo-tls
              defaultMode: 416
          writable-run:
            name: writable-run
            emptyDir:
              medium: Memory
          writable-tmp:
            name: writable-tmp
            emptyDir: {}
          acid-demo-pooler-u:
            name: acid-demo-pooler-u
            secret:
              secretName: acid-demo-pooler-u
        securityContext:
          runAsUser: 101
          runAsGroup: 103
          fsGroup: 103
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
