Service/acid-demo:
  metadata:
    labels:
      z: '1'
      a: '2'
      application: (gone)
  spec:
    selector:
      z: '1'
      a: '2'
      application: (gone)
Service/acid-demo-repl:
  metadata:
    labels:
      z: '1'
      a: '2'
      application: (gone)
  spec:
    selector:
      z: '1'
      a: '2'
      application: (gone)
Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      z: '1'
      a: '2'
      application: (gone)
Secret/standby.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      z: '1'
      a: '2'
      application: (gone)
Secret/pooler.acid-demo.credentials.postgresql.acid.zalan.do:
  metadata:
    labels:
      z: '1'
      a: '2'
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    labels:
      z: '1'
      a: '2'
      application: (gone)
  spec:
    selector:
      matchLabels:
        z: '1'
        a: '2'
        application: (gone)
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    labels:
      z: '1'
      a: '2'
      application: (gone)
  spec:
    selector:
      matchLabels:
        z: '1'
        a: '2'
        application: (gone)
StatefulSet/acid-demo:
  metadata:
    labels:
      z: '1'
      a: '2'
      application: (gone)
  spec:
    selector:
      matchLabels:
        z: '1'
        a: '2'
        application: (gone)
    template:
      metadata:
        labels:
          z: '1'
          a: '2'
          application: (gone)
      spec:
        containers:
          postgres:
            env:
              KUBERNETES_LABELS:
                value: '{"a":"2","z":"1"}'
    volumeClaimTemplates:
      pgdata:
        metadata:
          labels:
            z: '1'
            a: '2'
            application: (gone)
Secret/acid-demo-pooler-u:
  metadata:
    labels:
      z: '1'
      a: '2'
PodDisruptionBudget/acid-demo-pooler:
  metadata:
    labels:
      z: '1'
      a: '2'
  spec:
    selector:
      matchLabels:
        z: '1'
        a: '2'
Deployment/acid-demo-pooler:
  metadata:
    labels:
      z: '1'
      a: '2'
  spec:
    selector:
      matchLabels:
        z: '1'
        a: '2'
    template:
      metadata:
        labels:
          z: '1'
          a: '2'
Service/acid-demo-pooler:
  metadata:
    labels:
      z: '1'
      a: '2'
Secret/acid-demo-pooler-repl-u:
  metadata:
    labels:
      z: '1'
      a: '2'
PodDisruptionBudget/acid-demo-pooler-repl:
  metadata:
    labels:
      z: '1'
      a: '2'
  spec:
    selector:
      matchLabels:
        z: '1'
        a: '2'
Deployment/acid-demo-pooler-repl:
  metadata:
    labels:
      z: '1'
      a: '2'
  spec:
    selector:
      matchLabels:
        z: '1'
        a: '2'
    template:
      metadata:
        labels:
          z: '1'
          a: '2'
Service/acid-demo-pooler-repl:
  metadata:
    labels:
      z: '1'
      a: '2'
