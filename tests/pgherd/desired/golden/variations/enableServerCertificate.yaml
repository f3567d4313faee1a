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
                name: acid-demo-certificate
                mountPath: /tls
        volumes:
          order:
          - dshm
          - acid-demo-certificate
          acid-demo-certificate:
            name: acid-demo-certificate
            secret:
              secretName: acid-demo-certificate
              defaultMode: 416
        securityContext:
          fsGroup: 103
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        securityContext:
          fsGroup: 103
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
              CONNECTION_POOLER_SERVER_CA_FILE:
                name: CONNECTION_POOLER_SERVER_CA_FILE
                value: /tls/ca.crt
            volumeMounts:
              /tls:
                name: acid-demo-certificate
                mountPath: /tls
        volumes:
          order:
          - acid-demo-pooler-u
          - acid-demo-certificate
          acid-demo-certificate:
            name: acid-demo-certificate
            secret:
              secretName: acid-demo-certificate
              defaultMode: 416
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        securityContext:
          fsGroup: 103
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
              CONNECTION_POOLER_SERVER_CA_FILE:
                name: CONNECTION_POOLER_SERVER_CA_FILE
                value: /tls/ca.crt
            volumeMounts:
              /tls:
                name: acid-demo-certificate
                mountPath: /tls
        volumes:
          order:
          - acid-demo-pooler-repl-u
          - acid-demo-certificate
          acid-demo-certificate:
            name: acid-demo-certificate
            secret:
              secretName: acid-demo-certificate
              defaultMode: 416
