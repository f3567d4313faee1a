StatefulSet/acid-demo:
  spec:
    template:
      spec:
        initContainers:
        - name: i
          image: i:1
        containers:
          order:
          - postgres
          - s
          s:
            name: s
            image: s:1
            resources:
              requests:
                cpu: 1/10
                memory: '104857600'
              limits:
                cpu: '1'
                memory: '524288000'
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
            volumeMounts:
            - name: pgdata
              mountPath: /home/postgres/pgdata
