StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            securityContext:
              capabilities:
                add:
                - SYS_NICE
                - NET_ADMIN
              allowPrivilegeEscalation: false
        securityContext:
          runAsUser: 101
          runAsGroup: 103
          fsGroup: 103
