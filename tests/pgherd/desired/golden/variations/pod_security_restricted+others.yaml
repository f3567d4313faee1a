StatefulSet/acid-demo:
  spec:
    template:
      spec:
        initContainers:
        - name: root
          image: i:1
          securityContext:
            runAsNonRoot: false
            runAsUser: 0
            capabilities:
              add:
              - CHOWN
        containers:
          postgres:
            volumeMounts:
              /run:
                name: writable-run
                mountPath: /run
              /tmp:
                name: mine
                mountPath: /tmp
              /var/run/postgresql:
                name: postgresql-run
                mountPath: /var/run/postgresql
            securityContext:
              capabilities:
                drop:
                - ALL
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
          exporter:
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
            volumeMounts:
              /var/run/postgresql:
                name: postgresql-run
                mountPath: /var/run/postgresql
        volumes:
          order:
          - dshm
          - postgresql-run
          - mine
          - writable-run
          postgresql-run:
            name: postgresql-run
            emptyDir:
              medium: Memory
          mine:
            name: mine
            emptyDir: {}
          writable-run:
            name: writable-run
            emptyDir:
              medium: Memory
        securityContext:
          runAsUser: 10001
          runAsGroup: 103
          fsGroup: 5
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
