Service/acid-demo:
  metadata:
    annotations:
      pgherd.io/store: '{"kind":"etcd","hosts":["a:2379","b:2379"],"prefix":"/databases","identity":"7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11"}'
StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              ETCD_HOSTS:
                name: ETCD_HOSTS
                value: a:2379,b:2379
              PGHERD_STORE:
                name: PGHERD_STORE
                value: '{"kind":"etcd","hosts":["a:2379","b:2379"],"prefix":"/databases","identity":"7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11"}'
              DCS_ENABLE_KUBERNETES_API: (gone)
              KUBERNETES_USE_CONFIGMAPS: (gone)
              SPILO_CONFIGURATION:
                value:
                  namespace: /databases/$(POD_NAMESPACE)/7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
