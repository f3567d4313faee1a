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

      '
PodDisruptionBudget/acid-demo-pooler:
  apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata:
    name: acid-demo-pooler
    namespace: pg-demo
    labels:
      application: db-connection-pooler
      cluster-name: acid-demo
      team: acid
      connection-pooler: acid-demo-pooler
      spilo-role: master
  spec:
    maxUnavailable: 1
    selector:
      matchLabels:
        application: db-connection-pooler
        cluster-name: acid-demo
        connection-pooler: acid-demo-pooler
Deployment/acid-demo-pooler:
  apiVersion: apps/v1
  kind: Deployment
  metadata:
    name: acid-demo-pooler
    namespace: pg-demo
    labels:
      application: db-connection-pooler
      cluster-name: acid-demo
      team: acid
      connection-pooler: acid-demo-pooler
      spilo-role: master
  spec:
    replicas: 2
    selector:
      matchLabels:
        application: db-connection-pooler
        cluster-name: acid-demo
        connection-pooler: acid-demo-pooler
    template:
      metadata:
        labels:
          application: db-connection-pooler
          cluster-name: acid-demo
          team: acid
          connection-pooler: acid-demo-pooler
          spilo-role: master
      spec:
        serviceAccountName: postgres-pod
        terminationGracePeriodSeconds: 300
        securityContext:
          runAsUser: 100
          runAsGroup: 101
        containers:
        - name: connection-pooler
          image: ghcr.io/zalando/postgres-operator/pgbouncer:v2.0.1
          ports:
          - containerPort: 5432
          readinessProbe:
            tcpSocket:
              port: 5432
          env:
          - name: CONNECTION_POOLER_DEFAULT_SIZE
            value: '44'
          - name: CONNECTION_POOLER_EXTRA_IGNORE_STARTUP_PARAMETERS
            value: extra_float_digits
          - name: CONNECTION_POOLER_MAX_CLIENT_CONN
            value: '10000'
          - name: CONNECTION_POOLER_MAX_DB_CONN
            value: '44'
          - name: CONNECTION_POOLER_MIN_SIZE
            value: '22'
          - name: CONNECTION_POOLER_MODE
            value: session
          - name: CONNECTION_POOLER_PORT
            value: '5432'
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
        volumes:
        - name: acid-demo-pooler-u
          secret:
            secretName: acid-demo-pooler-u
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
      connection-pooler: acid-demo-pooler
    ports:
    - name: acid-demo-pooler
      port: 5432
      targetPort: 5432
