Service/acid-demo:
  metadata:
    annotations:
      pgherd.io/store: '{"kind":"etcd","hosts":["etcd:2379"],"apiVersion":3,"prefix":"/pgherd","identity":"7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11"}'
StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              ETCD3_HOSTS:
                name: ETCD3_HOSTS
                value: etcd:2379
              PGHERD_STORE:
                name: PGHERD_STORE
                value: '{"kind":"etcd","hosts":["etcd:2379"],"apiVersion":3,"prefix":"/pgherd","identity":"7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11"}'
              DCS_ENABLE_KUBERNETES_API: (gone)
              KUBERNETES_USE_CONFIGMAPS: (gone)
              SPILO_CONFIGURATION:
                value:
                  namespace: /pgherd/$(POD_NAMESPACE)/7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
