PodDisruptionBudget/acid-demo-repl:
  apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata:
    name: acid-demo-repl
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  spec:
    maxUnavailable: 2
    unhealthyPodEvictionPolicy: AlwaysAllow
    selector:
      matchLabels:
        application: spilo
        cluster-name: acid-demo
        spilo-role: replica
      matchExpressions:
      - key: critical-operation
        operator: NotIn
        values:
        - 'true'
      - key: connection-pooler
        operator: DoesNotExist
StatefulSet/acid-demo:
  spec:
    replicas: 3
