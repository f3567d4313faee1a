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
          podAntiAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm:
                labelSelector:
                  matchLabels:
                    application: spilo
                    cluster-name: acid-demo
                    team: acid
                topologyKey: zone
