PodDisruptionBudget/pdb-acid-demo-{other}:
  apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata:
    name: pdb-acid-demo-{other}
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  spec:
    minAvailable: 1
    selector:
      matchLabels:
        application: spilo
        cluster-name: acid-demo
        spilo-role: master
PodDisruptionBudget/postgres-acid-demo-pdb: (gone)
