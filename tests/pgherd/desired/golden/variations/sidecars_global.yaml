StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          order:
          - postgres
          - both
          - full
          - a
          - b
          - scalyr-sidecar
          both:
            name: both
            image: manifest:1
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
          full:
            name: full
            image: full:1
            args:
            - x
            volumeMounts:
            - name: pgdata
              mountPath: /home/postgres/pgdata
            - name: pgdata
              mountPath: /o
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
          a:
            name: a
            image: a:1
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
          b:
            name: b
            image: b:1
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
            - name: SCALYR_SERVER_URL
              value: https://upload.eu.scalyr.com
            resources:
              requests:
                cpu: 1/10
                memory: '52428800'
              limits:
                cpu: '1'
                memory: '524288000'
            volumeMounts:
            - name: pgdata
              mountPath: /home/postgres/pgdata
