StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          order:
          - postgres
          - sidecar-0
          - exporter
          sidecar-0:
            name: sidecar-0
            image: plain:1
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
          exporter:
            name: exporter
            image: exporter:1
            command:
            - run
            ports:
            - name: metrics
              containerPort: 9187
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
            - name: URI
              value: localhost
            resources:
              requests:
                cpu: 1/10
                memory: '104857600'
              limits:
                cpu: 1/10
                memory: '524288000'
            volumeMounts:
            - name: pgdata
              mountPath: /home/postgres/pgdata
