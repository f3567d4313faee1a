StatefulSet/acid-demo:
  spec:
    template:
      spec:
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  application: spilo
                  cluster-name: acid-demo
                  team: acid
              topologyKey: kubernetes.io/hostname
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  application: db-connection-pooler
                  cluster-name: acid-demo
                  connection-pooler: acid-demo-pooler
              topologyKey: kubernetes.io/hostname
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  application: db-connection-pooler
                  cluster-name: acid-demo
                  connection-pooler: acid-demo-pooler-repl
              topologyKey: kubernetes.io/hostname
