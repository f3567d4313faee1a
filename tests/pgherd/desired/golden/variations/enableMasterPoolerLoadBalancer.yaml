Service/acid-demo-pooler:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: acid-demo-pooler.pg-demo.db.example.com
  spec:
    externalTrafficPolicy: Cluster
    loadBalancerSourceRanges:
    - 127.0.0.1/32
    type: LoadBalancer
