Endpoints/acid-demo:
  apiVersion: v1
  kind: Endpoints
  metadata:
    name: acid-demo
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
      spilo-role: master
Service/acid-demo:
  spec:
    selector: (gone)
StatefulSet/acid-demo:
  spec:
    template:
      spec:
        containers:
          postgres:
            env:
              KUBERNETES_USE_CONFIGMAPS: (gone)
