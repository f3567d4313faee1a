# A cluster with a pooler, and an application that writes through it with the Secret of its role.
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-shop
spec:
  teamId: acid
  numberOfInstances: 2
  volume:
    size: 1Gi
  postgresql:
    version: "18"
  enableConnectionPooler: true
  users:
    shop: []
  databases:
    shop: shop
---
apiVersion: batch/v1
kind: Job
metadata:
  name: shop
spec:
  template:
    spec:
      restartPolicy: OnFailure
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: shop
          image: ghcr.io/pgherd/pooler:0.5.0 # it has psql
          command:
            - sh
            - -c
            - |
              until psql "$DATABASE_URL" -c '' 2>/dev/null; do echo "waiting for the database"; sleep 5; done
              psql "$DATABASE_URL" -c 'CREATE TABLE IF NOT EXISTS orders (placed timestamptz)' \
                -c 'INSERT INTO orders VALUES (now()) RETURNING placed'
          env:
            - name: DATABASE_URL
              valueFrom:
                secretKeyRef:
                  name: shop.acid-shop.credentials.postgresql.acid.zalan.do
                  key: pooler-libpq-uri
            - name: PGCONNECT_TIMEOUT
              value: "10"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
