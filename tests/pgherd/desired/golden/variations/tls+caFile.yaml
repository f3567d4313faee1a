StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              SSL_CA_FILE:
                name: SSL_CA_FILE
                value: /tls/ca.crt
              SSL_CERTIFICATE_FILE:
                name: SSL_CERTIFICATE_FILE
                value: /tls/tls.crt
              SSL_PRIVATE_KEY_FILE:
                name: SSL_PRIVATE_KEY_FILE
                value: /tls/tls.key
            volumeMounts:
              /tls:
                name: demo-tls
                mountPath: /tls
        volumes:
          order:
          - dshm
          - demo-tls
          demo-tls:
            name: demo-tls
            secret:
              secretName: demo-tls
              defaultMode: 416
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              CONNECTION_POOLER_CLIENT_CA_FILE:
                name: CONNECTION_POOLER_CLIENT_CA_FILE
                value: /tls/ca.crt
              CONNECTION_POOLER_CLIENT_TLS_CRT:
                name: CONNECTION_POOLER_CLIENT_TLS_CRT
                value: /tls/tls.crt
              CONNECTION_POOLER_CLIENT_TLS_KEY:
                name: CONNECTION_POOLER_CLIENT_TLS_KEY
                value: /tls/tls.key
            volumeMounts:
              /tls:
                name: demo-tls
                mountPath: /tls
        volumes:
          order:
          - acid-demo-pooler-u
          - demo-tls
          demo-tls:
            name: demo-tls
            secret:
              secretName: demo-tls
              defaultMode: 416
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              CONNECTION_POOLER_CLIENT_CA_FILE:
                name: CONNECTION_POOLER_CLIENT_CA_FILE
                value: /tls/ca.crt
              CONNECTION_POOLER_CLIENT_TLS_CRT:
                name: CONNECTION_POOLER_CLIENT_TLS_CRT
                value: /tls/tls.crt
              CONNECTION_POOLER_CLIENT_TLS_KEY:
                name: CONNECTION_POOLER_CLIENT_TLS_KEY
                value: /tls/tls.key
            volumeMounts:
              /tls:
                name: demo-tls
                mountPath: /tls
        volumes:
          order:
          - acid-demo-pooler-repl-u
          - demo-tls
          demo-tls:
            name: demo-tls
            secret:
              secretName: demo-tls
              defaultMode: 416
