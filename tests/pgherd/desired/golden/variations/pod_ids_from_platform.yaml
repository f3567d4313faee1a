StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            volumeMounts:
              /run:
                name: writable-run
                mountPath: /run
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
          - writable-run
          - writable-tmp
          writable-run:
            name: writable-run
            emptyDir:
              medium: Memory
          writable-tmp:
            name: writable-tmp
            emptyDir: {}
        securityContext:
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            containers:
              logical-backup:
                securityContext:
                  capabilities:
                    drop:
                    - ALL
                  allowPrivilegeEscalation: false
            securityContext:
              runAsNonRoot: true
              seccompProfile:
                type: RuntimeDefault
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        securityContext:
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
          runAsUser: (gone)
          runAsGroup: (gone)
        containers:
          connection-pooler:
            securityContext:
              capabilities:
                drop:
                - ALL
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        securityContext:
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
          runAsUser: (gone)
          runAsGroup: (gone)
        containers:
          connection-pooler:
            securityContext:
              capabilities:
                drop:
                - ALL
