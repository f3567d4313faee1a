Service/acid-demo:
  metadata:
    labels:
      name: acid-demo
      role: master
      cluster-name: (gone)
      spilo-role: (gone)
  spec:
    selector:
      name: acid-demo
      role: master
      cluster-name: (gone)
      spilo-role: (gone)
Service/acid-demo-repl:
  metadata:
    labels:
      name: acid-demo
      role: replica
      cluster-name: (gone)
      spilo-role: (gone)
  spec:
    selector:
      name: acid-demo
      role: replica
      cluster-name: (gone)
      spilo-role: (gone)
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      name: acid-demo
      cluster-name: (gone)
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      name: acid-demo
      cluster-name: (gone)
Secret/pooler.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      name: acid-demo
      cluster-name: (gone)
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    labels:
      name: acid-demo
      cluster-name: (gone)
  spec:
    selector:
      matchLabels:
        name: acid-demo
        role: master
        cluster-name: (gone)
        spilo-role: (gone)
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    labels:
      name: acid-demo
      cluster-name: (gone)
  spec:
    selector:
      matchLabels:
        name: acid-demo
        cluster-name: (gone)
StatefulSet/acid-demo:
  metadata:
    labels:
      name: acid-demo
      cluster-name: (gone)
  spec:
    selector:
      matchLabels:
        name: acid-demo
        cluster-name: (gone)
    template:
      metadata:
        labels:
          name: acid-demo
          cluster-name: (gone)
      spec:
        containers:
          postgres:
            env:
              KUBERNETES_ROLE_LABEL:
                value: role
              KUBERNETES_SCOPE_LABEL:
                value: name
    volumeClaimTemplates:
      pgdata:
        metadata:
          labels:
            name: acid-demo
            cluster-name: (gone)
Secret/acid-demo-pooler-u:
  metadata:
    labels:
      name: acid-demo
      role: master
      cluster-name: (gone)
      spilo-role: (gone)
PodDisruptionBudget/acid-demo-pooler:
  metadata:
    labels:
      name: acid-demo
      role: master
      cluster-name: (gone)
      spilo-role: (gone)
  spec:
    selector:
      matchLabels:
        name: acid-demo
        cluster-name: (gone)
Deployment/acid-demo-pooler:
  metadata:
    labels:
      name: acid-demo
      role: master
      cluster-name: (gone)
      spilo-role: (gone)
  spec:
    selector:
      matchLabels:
        name: acid-demo
        cluster-name: (gone)
    template:
      metadata:
        labels:
          name: acid-demo
          role: master
          cluster-name: (gone)
          spilo-role: (gone)
Service/acid-demo-pooler:
  metadata:
    labels:
      name: acid-demo
      cluster-name: (gone)
Secret/acid-demo-pooler-repl-u:
  metadata:
    labels:
      name: acid-demo
      role: replica
      cluster-name: (gone)
      spilo-role: (gone)
PodDisruptionBudget/acid-demo-pooler-repl:
  metadata:
    labels:
      name: acid-demo
      role: replica
      cluster-name: (gone)
      spilo-role: (gone)
  spec:
    selector:
      matchLabels:
        name: acid-demo
        cluster-name: (gone)
Deployment/acid-demo-pooler-repl:
  metadata:
    labels:
      name: acid-demo
      role: replica
      cluster-name: (gone)
      spilo-role: (gone)
  spec:
    selector:
      matchLabels:
        name: acid-demo
        cluster-name: (gone)
    template:
      metadata:
        labels:
          name: acid-demo
          role: replica
          cluster-name: (gone)
          spilo-role: (gone)
Service/acid-demo-pooler-repl:
  metadata:
    labels:
      name: acid-demo
      cluster-name: (gone)
