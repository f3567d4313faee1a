Secret/app.writer.x.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: app.writer.x.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: app
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
    annotations:
      pgherd.io/cluster: pg-demo/acid-demo
  type: Opaque
  stringData:
    username: app.writer.x
    password: <64 random alphanumerics>
Secret/d-owner-user.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: d-owner-user.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: s
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
    annotations:
      pgherd.io/cluster: pg-demo/acid-demo
  type: Opaque
  stringData:
    username: d_owner_user
    password: <64 random alphanumerics>
Secret/d-reader-user.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: d-reader-user.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: s
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
    annotations:
      pgherd.io/cluster: pg-demo/acid-demo
  type: Opaque
  stringData:
    username: d_reader_user
    password: <64 random alphanumerics>
Secret/d-writer-user.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: d-writer-user.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: s
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
    annotations:
      pgherd.io/cluster: pg-demo/acid-demo
  type: Opaque
  stringData:
    username: d_writer_user
    password: <64 random alphanumerics>
Secret/plain.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: plain.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: plain
    password: <64 random alphanumerics>
Service/acid-demo:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
Service/acid-demo-repl:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
PodDisruptionBudget/postgres-acid-demo-pdb:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
PodDisruptionBudget/postgres-acid-demo-critical-op-pdb:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
StatefulSet/acid-demo:
  metadata:
    ownerReferences:
    - apiVersion: acid.zalan.do/v1
      kind: postgresql
      name: acid-demo
      uid: 7b0e4d0e-0d8d-4a46-9a5c-5a4f3f0a1c11
      controller: true
