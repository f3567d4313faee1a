StatefulSet/acid-demo:
  spec:
    template:
      spec:
        affinity:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms:
              - matchExpressions:
                - key: disk
                  operator: In
                  values:
                  - ssd
                - key: pool
                  operator: In
                  values:
                  - db
                - key: status
                  operator: In
                  values:
                  - ready
