# B.11
apiVersion: v1
kind: Secret
metadata:
  name: acid-shop-pooler-repl-u
  namespace: shop
  labels: {application: db-connection-pooler, cluster-name: acid-shop, team: acid, environment: prod, connection-pooler: acid-shop-pooler-repl, spilo-role: replica}
  annotations: {owned-by: team-acid}
  ownerReferences:
  - {apiVersion: acid.zalan.do/v1, kind: postgresql, name: acid-shop, uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d, controller: true}
type: Opaque
stringData:
  userlist.txt: "\"pooler\" \"<password from B.9>\"\n"
