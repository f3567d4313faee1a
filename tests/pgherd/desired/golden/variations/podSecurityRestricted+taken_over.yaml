Service/acid-demo:
  metadata:
    annotations:
      pgherd.io/taken-over: '{}'
StatefulSet/acid-demo:
  metadata:
    annotations:
      pgherd.io/taken-over: '{}'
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
          runAsUser: 101
          runAsGroup: 103
          fsGroup: 103
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
