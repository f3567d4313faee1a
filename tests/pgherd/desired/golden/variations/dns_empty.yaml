Service/acid-demo:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: demo.acid.db.example.com
  spec:
    externalTrafficPolicy: Cluster
    loadBalancerSourceRanges:
    - 127.0.0.1/32
    type: LoadBalancer
