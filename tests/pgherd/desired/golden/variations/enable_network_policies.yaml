NetworkPolicy/acid-demo:
  apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata:
    name: acid-demo
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  spec:
    podSelector:
      matchLabels:
        cluster-name: acid-demo
      matchExpressions:
      - key: application
        operator: In
        values:
        - db-connection-pooler
        - spilo
    policyTypes:
    - Ingress
    ingress:
    - from:
      - podSelector:
          matchLabels:
            cluster-name: acid-demo
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: pgherd
    - ports:
      - port: 5432
        protocol: TCP
      - port: 6432
        protocol: TCP
      - port: 6433
        protocol: TCP
    - ports:
      - port: 8080
        protocol: TCP
      - port: 8011
        protocol: TCP
      - port: 8012
        protocol: TCP
      - port: 9187
        protocol: TCP
