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
