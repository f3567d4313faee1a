StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            volumeMounts:
              /all:
                name: everywhere
                mountPath: /all
                subPathExpr: $(POD_NAME)
              /one:
                name: one
                mountPath: /one
          exporter:
            volumeMounts:
              /all:
                name: everywhere
                mountPath: /all
                subPathExpr: $(POD_NAME)
              /claim:
                name: claim
                mountPath: /claim
                subPath: x
        volumes:
          order:
          - dshm
          - one
          - claim
          - everywhere
          one:
            name: one
            emptyDir: {}
          claim:
            name: claim
            persistentVolumeClaim:
              claimName: pvc
          everywhere:
            name: everywhere
            configMap:
              name: cm
