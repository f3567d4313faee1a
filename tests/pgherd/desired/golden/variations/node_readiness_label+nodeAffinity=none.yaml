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
                matchFields:
                - key: metadata.name
                  operator: In
                  values:
                  - node-1
