# B.13
apiVersion: apps/v1
kind: Deployment
metadata:
  name: acid-shop-pooler-repl
  namespace: shop
  labels: {application: db-connection-pooler, cluster-name: acid-shop, team: acid, environment: prod, connection-pooler: acid-shop-pooler-repl, spilo-role: replica}
  annotations:
    owned-by: team-acid
    downscaler/uptime: Mon-Fri 07:30-20:30 Europe/Berlin
  ownerReferences:
  - {apiVersion: acid.zalan.do/v1, kind: postgresql, name: acid-shop, uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d, controller: true}
spec:
  replicas: 3
  selector:
    matchLabels: {application: db-connection-pooler, cluster-name: acid-shop, connection-pooler: acid-shop-pooler-repl}
  template:
    metadata:
      namespace: shop
      labels: {application: db-connection-pooler, cluster-name: acid-shop, team: acid, environment: prod, connection-pooler: acid-shop-pooler-repl, spilo-role: replica}
      annotations: {policy.acme.io/egress: s3, backup.acme.io/tier: gold, owned-by: team-acid}
    spec:
      serviceAccountName: postgres-pod
      terminationGracePeriodSeconds: 300
      securityContext: {runAsUser: 100, runAsGroup: 101, fsGroup: 103}
      tolerations:
      - {key: postgres, operator: Exists, effect: NoSchedule}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels: {application: db-connection-pooler, cluster-name: acid-shop, connection-pooler: acid-shop-pooler-repl}
            topologyKey: kubernetes.io/hostname
      containers:
      - name: connection-pooler
        image: ghcr.io/zalando/postgres-operator/pgbouncer:v2.0.1
        imagePullPolicy: IfNotPresent
        ports:
        - {containerPort: 5432, protocol: TCP}
        readinessProbe:
          tcpSocket: {port: 5432}
        env:
        - {name: PGHOST, value: acid-shop-repl}
        - {name: PGPORT, value: "5432"}
        - {name: PGUSER, valueFrom: {secretKeyRef: {name: pooler.acid-shop.credentials.postgresql.acid.zalan.do, key: username}}}
        - {name: PGSCHEMA, value: pooler}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: pooler.acid-shop.credentials.postgresql.acid.zalan.do, key: password}}}
        - {name: CONNECTION_POOLER_PORT, value: "5432"}
        - {name: CONNECTION_POOLER_MODE, value: session}
        - {name: CONNECTION_POOLER_DEFAULT_SIZE, value: "15"}
        - {name: CONNECTION_POOLER_MIN_SIZE, value: "7"}
        - {name: CONNECTION_POOLER_RESERVE_SIZE, value: "7"}
        - {name: CONNECTION_POOLER_MAX_CLIENT_CONN, value: "10000"}
        - {name: CONNECTION_POOLER_MAX_DB_CONN, value: "30"}
        - {name: CONNECTION_POOLER_CLIENT_TLS_CRT, value: /tls/tls.crt}
        - {name: CONNECTION_POOLER_CLIENT_TLS_KEY, value: /tls/tls.key}
        - {name: CONNECTION_POOLER_CLIENT_CA_FILE, value: /tls/ca.crt}
        resources:
          requests: {cpu: 500m, memory: 100Mi}
          limits: {cpu: "1", memory: 100Mi}
        volumeMounts:
        - {name: acid-shop-pooler-repl-u, mountPath: /etc/pgbouncer/userlist.txt, subPath: userlist.txt, readOnly: true}
        - {name: shop-tls, mountPath: /tls}
        securityContext: {allowPrivilegeEscalation: false}
      volumes:
      - {name: acid-shop-pooler-repl-u, secret: {secretName: acid-shop-pooler-repl-u}}
      - {name: shop-tls, secret: {secretName: shop-tls, defaultMode: 416}}
