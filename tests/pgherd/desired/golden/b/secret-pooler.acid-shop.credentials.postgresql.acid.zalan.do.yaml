# B.9  role named "pooler": reduced label set
apiVersion: v1
kind: Secret
metadata:
  name: pooler.acid-shop.credentials.postgresql.acid.zalan.do
  namespace: shop
  labels: {application: db-connection-pooler, cluster-name: acid-shop, connection-pooler: acid-shop-pooler}
  annotations: {owned-by: team-acid}
  ownerReferences:
  - {apiVersion: acid.zalan.do/v1, kind: postgresql, name: acid-shop, uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d, controller: true}
type: Opaque
stringData: {username: pooler, password: "<64 random alphanumerics>"}
