StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          order:
          - postgres
          - scalyr-sidecar
          scalyr-sidecar:
            name: scalyr-sidecar
            image: scalyr:1
            env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POSTGRES_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: postgres.acid-demo.credentials.postgresql.acid.zalan.do
                  key: password
            - name: POSTGRES_USER
              value: postgres
            - name: SCALYR_API_KEY
              value: key
            - name: SCALYR_SERVER_HOST
              value: acid-demo
            resources:
              requests:
                cpu: 1/1000
                memory: '1048576'
              limits:
                cpu: 1/500
                memory: '2097152'
            volumeMounts:
            - name: pgdata
              mountPath: /home/postgres/pgdata
