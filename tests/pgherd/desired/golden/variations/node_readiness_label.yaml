StatefulSet/acid-demo:
  spec:
    template:
      spec:
        affinity:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms:
              - matchExpressions:
                - key: pool
                  operator: In
                  values:
                  - db
                - key: status
                  operator: In
                  values:
                  - ready
CronJob/logical-backup-acid-demo:
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            affinity:
              nodeAffinity:
                requiredDuringSchedulingIgnoredDuringExecution:
                  nodeSelectorTerms:
                  - matchExpressions:
                    - key: pool
                      operator: In
                      values:
                      - db
                    - key: status
                      operator: In
                      values:
                      - ready
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        affinity:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms:
              - matchExpressions:
                - key: pool
                  operator: In
                  values:
                  - db
                - key: status
                  operator: In
                  values:
                  - ready
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        affinity:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms:
              - matchExpressions:
                - key: pool
                  operator: In
                  values:
                  - db
                - key: status
                  operator: In
                  values:
                  - ready
