StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              SPILO_CONFIGURATION:
                value:
                  postgresql:
                    parameters:
                      shared_buffers: 1GB
dcs:
  postgresql:
    parameters:
      log_line_prefix: <%m> & 'x'
      max_connections: '100'
