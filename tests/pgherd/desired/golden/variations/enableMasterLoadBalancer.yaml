Service/acid-demo:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: acid-demo.pg-demo.db.example.com,demo.acid.db.example.com
  spec:
    externalTrafficPolicy: Cluster
    loadBalancerSourceRanges:
    - 10.0.0.0/8
    type: LoadBalancer
