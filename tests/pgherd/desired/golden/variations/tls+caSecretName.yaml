StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              SSL_CA_FILE:
                name: SSL_CA_FILE
                value: /tlsca/ca.crt
              SSL_CERTIFICATE_FILE:
                name: SSL_CERTIFICATE_FILE
                value: /tls/cert.pem
              SSL_PRIVATE_KEY_FILE:
                name: SSL_PRIVATE_KEY_FILE
                value: /abs/key.pem
            volumeMounts:
              /tls:
                name: demo-tls
                mountPath: /tls
              /tlsca:
                name: demo-ca
                mountPath: /tlsca
        volumes:
          order:
          - dshm
          - demo-tls
          - demo-ca
          demo-tls:
            name: demo-tls
            secret:
              secretName: demo-tls
              defaultMode: 416
          demo-ca:
            name: demo-ca
            secret:
              secretName: demo-ca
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
                value: /tlsca/ca.crt
              CONNECTION_POOLER_CLIENT_TLS_CRT:
                name: CONNECTION_POOLER_CLIENT_TLS_CRT
                value: /tls/cert.pem
              CONNECTION_POOLER_CLIENT_TLS_KEY:
                name: CONNECTION_POOLER_CLIENT_TLS_KEY
                value: /abs/key.pem
            volumeMounts:
              /tls:
                name: demo-tls
                mountPath: /tls
              /tlsca:
                name: demo-ca
                mountPath: /tlsca
        volumes:
          order:
          - acid-demo-pooler-u
          - demo-tls
          - demo-ca
          demo-tls:
            name: demo-tls
            secret:
              secretName: demo-tls
              defaultMode: 416
          demo-ca:
            name: demo-ca
            secret:
              secretName: demo-ca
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
                value: /tlsca/ca.crt
              CONNECTION_POOLER_CLIENT_TLS_CRT:
                name: CONNECTION_POOLER_CLIENT_TLS_CRT
                value: /tls/cert.pem
              CONNECTION_POOLER_CLIENT_TLS_KEY:
                name: CONNECTION_POOLER_CLIENT_TLS_KEY
                value: /abs/key.pem
            volumeMounts:
              /tls:
                name: demo-tls
                mountPath: /tls
              /tlsca:
                name: demo-ca
                mountPath: /tlsca
        volumes:
          order:
          - acid-demo-pooler-repl-u
          - demo-tls
          - demo-ca
          demo-tls:
            name: demo-tls
            secret:
              secretName: demo-tls
              defaultMode: 416
          demo-ca:
            name: demo-ca
            secret:
              secretName: demo-ca
              defaultMode: 416
