# B.15
apiVersion: v1
kind: Service
metadata:
  name: acid-shop-pooler-repl
  namespace: shop
  labels: {application: db-connection-pooler, cluster-name: acid-shop, connection-pooler: acid-shop-pooler-repl}
  annotations: {owned-by: team-acid}
  ownerReferences:
  - {apiVersion: acid.zalan.do/v1, kind: postgresql, name: acid-shop, uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d, controller: true}
spec:
  type: ClusterIP
  selector: {connection-pooler: acid-shop-pooler-repl}
  ports:
  - {name: acid-shop-pooler-repl, port: 5432, targetPort: 5432}
