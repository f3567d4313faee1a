# A.4
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: postgres-acid-demo-pdb
  namespace: pg-demo
  labels: {application: spilo, cluster-name: acid-demo, team: acid}
spec:
  minAvailable: 1
  selector:
    matchLabels: {application: spilo, cluster-name: acid-demo, spilo-role: master}
