Service/acid-demo-repl:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: acid-demo-repl.pg-demo.db.example.com,demo-repl.acid.db.example.com
  spec:
    externalTrafficPolicy: Cluster
    loadBalancerSourceRanges:
    - 127.0.0.1/32
    type: LoadBalancer
