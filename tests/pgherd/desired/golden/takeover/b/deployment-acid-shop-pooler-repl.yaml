apiVersion: apps/v1
kind: Deployment
metadata:
  name: acid-shop-pooler-repl
  namespace: shop
  uid: uid-of-Deployment-acid-shop-pooler-repl
  resourceVersion: '7'
  generation: 1
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: db-connection-pooler
    cluster-name: acid-shop
    connection-pooler: acid-shop-pooler-repl
    environment: prod
    spilo-role: replica
    team: acid
  annotations:
    downscaler/uptime: Mon-Fri 07:30-20:30 Europe/Berlin
    owned-by: team-acid
  ownerReferences:
  - apiVersion: acid.zalan.do/v1
    kind: postgresql
    name: acid-shop
    uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d
    controller: true
  managedFields:
  - manager: postgres-operator
    operation: Update
    apiVersion: apps/v1
    time: '2026-03-02T11:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata: {}
      f:spec: {}
spec:
  replicas: 3
  selector:
    matchLabels:
      application: db-connection-pooler
      cluster-name: acid-shop
      connection-pooler: acid-shop-pooler-repl
  template:
    metadata:
      namespace: shop
      labels:
        application: db-connection-pooler
        cluster-name: acid-shop
        connection-pooler: acid-shop-pooler-repl
        environment: prod
        spilo-role: replica
        team: acid
      annotations:
        backup.acme.io/tier: gold
        owned-by: team-acid
        policy.acme.io/egress: s3
    spec:
      volumes:
      - name: acid-shop-pooler-repl-u
        secret:
          secretName: acid-shop-pooler-repl-u
          defaultMode: 420
      - name: shop-tls
        secret:
          secretName: shop-tls
          defaultMode: 416
      containers:
      - name: connection-pooler
        image: ghcr.io/zalando/postgres-operator/pgbouncer:v2.0.1
        ports:
        - containerPort: 5432
          protocol: TCP
        env:
        - name: PGHOST
          value: acid-shop-repl
        - name: PGPORT
          value: '5432'
        - name: PGUSER
          valueFrom:
            secretKeyRef:
              name: pooler.acid-shop.credentials.postgresql.acid.zalan.do
              key: username
        - name: PGSCHEMA
          value: pooler
        - name: PGPASSWORD
          valueFrom:
            secretKeyRef:
              name: pooler.acid-shop.credentials.postgresql.acid.zalan.do
              key: password
        - name: CONNECTION_POOLER_PORT
          value: '5432'
        - name: CONNECTION_POOLER_MODE
          value: session
        - name: CONNECTION_POOLER_DEFAULT_SIZE
          value: '15'
        - name: CONNECTION_POOLER_MIN_SIZE
          value: '7'
        - name: CONNECTION_POOLER_RESERVE_SIZE
          value: '7'
        - name: CONNECTION_POOLER_MAX_CLIENT_CONN
          value: '10000'
        - name: CONNECTION_POOLER_MAX_DB_CONN
          value: '30'
        - name: CONNECTION_POOLER_CLIENT_TLS_CRT
          value: /tls/tls.crt
        - name: CONNECTION_POOLER_CLIENT_TLS_KEY
          value: /tls/tls.key
        - name: CONNECTION_POOLER_CLIENT_CA_FILE
          value: /tls/ca.crt
        resources:
          limits:
            cpu: '1'
            memory: 100Mi
          requests:
            cpu: 500m
            memory: 100Mi
        volumeMounts:
        - name: acid-shop-pooler-repl-u
          readOnly: true
          mountPath: /etc/pgbouncer/userlist.txt
          subPath: userlist.txt
        - name: shop-tls
          mountPath: /tls
        readinessProbe:
          tcpSocket:
            port: 5432
          timeoutSeconds: 1
          periodSeconds: 10
          successThreshold: 1
          failureThreshold: 3
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
        imagePullPolicy: IfNotPresent
        securityContext:
          allowPrivilegeEscalation: false
      restartPolicy: Always
      terminationGracePeriodSeconds: 300
      dnsPolicy: ClusterFirst
      serviceAccountName: postgres-pod
      serviceAccount: postgres-pod
      securityContext:
        runAsUser: 100
        runAsGroup: 101
        fsGroup: 103
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                application: db-connection-pooler
                cluster-name: acid-shop
                connection-pooler: acid-shop-pooler-repl
            topologyKey: kubernetes.io/hostname
      schedulerName: default-scheduler
      tolerations:
      - key: postgres
        operator: Exists
        effect: NoSchedule
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 25%
      maxSurge: 25%
  revisionHistoryLimit: 10
  progressDeadlineSeconds: 600
