Service/acid-demo:
  metadata:
    annotations:
      pgherd.io/store: '{"kind":"etcd","hosts":["a:2379","[fd00::1]:2379"],"apiVersion":3,"prefix":"/pgherd","identity":"7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11","caSecret":"etcd-ca","clientCertificateSecret":"etcd-client","credentialsSecret":"etcd-login"}'
StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              ETCD3_CACERT:
                name: ETCD3_CACERT
                value: /etcd/ca/ca.crt
              ETCD3_CERT:
                name: ETCD3_CERT
                value: /etcd/client/tls.crt
              ETCD3_HOSTS:
                name: ETCD3_HOSTS
                value: '["a:2379", "[fd00::1]:2379"]'
              ETCD3_KEY:
                name: ETCD3_KEY
                value: /etcd/client/tls.key
              ETCD3_PASSWORD:
                name: ETCD3_PASSWORD
                valueFrom:
                  secretKeyRef:
                    name: etcd-login
                    key: password
              ETCD3_PROTOCOL:
                name: ETCD3_PROTOCOL
                value: https
              ETCD3_USERNAME:
                name: ETCD3_USERNAME
                valueFrom:
                  secretKeyRef:
                    name: etcd-login
                    key: username
              PGHERD_STORE:
                name: PGHERD_STORE
                value: '{"kind":"etcd","hosts":["a:2379","[fd00::1]:2379"],"apiVersion":3,"prefix":"/pgherd","identity":"7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11","caSecret":"etcd-ca","clientCertificateSecret":"etcd-client","credentialsSecret":"etcd-login"}'
              DCS_ENABLE_KUBERNETES_API: (gone)
              KUBERNETES_USE_CONFIGMAPS: (gone)
              SPILO_CONFIGURATION:
                value:
                  namespace: /pgherd/$(POD_NAMESPACE)/7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
            volumeMounts:
              /etcd/ca:
                name: etcd-ca
                mountPath: /etcd/ca
              /etcd/client:
                name: etcd-client
                mountPath: /etcd/client
        volumes:
          order:
          - dshm
          - etcd-ca
          - etcd-client
          etcd-ca:
            name: etcd-ca
            secret:
              secretName: etcd-ca
              items:
              - key: ca.crt
                path: ca.crt
          etcd-client:
            name: etcd-client
            secret:
              secretName: etcd-client
              items:
              - key: tls.crt
                path: tls.crt
              - key: tls.key
                path: tls.key
