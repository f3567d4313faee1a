Service/acid-demo:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: acid-demo.pg-demo.db.example.com,demo.acid.db.example.com
  spec:
    externalTrafficPolicy: Local
    loadBalancerSourceRanges:
    - 10.0.0.0/8
    type: LoadBalancer
Service/acid-demo-repl:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: acid-demo-repl.pg-demo.db.example.com,demo-repl.acid.db.example.com
  spec:
    externalTrafficPolicy: Local
    loadBalancerSourceRanges:
    - 10.0.0.0/8
    type: LoadBalancer
Service/acid-demo-pooler:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: acid-demo-pooler.pg-demo.db.example.com
  spec:
    externalTrafficPolicy: Local
    loadBalancerSourceRanges:
    - 10.0.0.0/8
    type: LoadBalancer
Service/acid-demo-pooler-repl:
  metadata:
    annotations:
      external-dns.alpha.kubernetes.io/hostname: acid-demo-pooler-repl.pg-demo.db.example.com
  spec:
    externalTrafficPolicy: Local
    loadBalancerSourceRanges:
    - 10.0.0.0/8
    type: LoadBalancer
