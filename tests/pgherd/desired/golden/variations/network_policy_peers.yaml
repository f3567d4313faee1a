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
            kubernetes.io/metadata.name: monitoring
      - ipBlock:
          cidr: 192.0.2.7/32
    - from:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: shop
      - ipBlock:
          cidr: 10.1.0.0/16
      - namespaceSelector:
          matchExpressions:
          - key: kubernetes.io/metadata.name
            operator: Exists
        podSelector:
          matchLabels:
            application: spilo
      ports:
      - port: 5432
        protocol: TCP
    - ports:
      - port: 8080
        protocol: TCP
