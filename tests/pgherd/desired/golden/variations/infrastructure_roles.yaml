Secret/a-role.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: a-role.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: a_role
    password: p2
Secret/b-role.acid-demo.credentials.postgresql.acid.zalan.do:
  apiVersion: v1
  kind: Secret
  metadata:
    name: b-role.acid-demo.credentials.postgresql.acid.zalan.do
    namespace: pg-demo
    labels:
      application: spilo
      cluster-name: acid-demo
      team: acid
  type: Opaque
  stringData:
    username: b_role
    password: p"1
Secret/acid-demo-pooler-u:
  stringData:
    userlist.txt: '"pooler" "<64 random alphanumerics>"

      "a_role" "p2"

      "b_role" "p""1"

      '
Deployment/acid-demo-pooler:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              INFRASTRUCTURE_ROLES:
                name: INFRASTRUCTURE_ROLES
                value: a_role,b_role
Secret/acid-demo-pooler-repl-u:
  stringData:
    userlist.txt: '"pooler" "<64 random alphanumerics>"

      "a_role" "p2"

      "b_role" "p""1"

      '
Deployment/acid-demo-pooler-repl:
  spec:
    template:
      spec:
        containers:
          connection-pooler:
            env:
              INFRASTRUCTURE_ROLES:
                name: INFRASTRUCTURE_ROLES
                value: a_role,b_role
