# B.3
apiVersion: v1
kind: Service
metadata:
  name: acid-shop-repl
  namespace: shop
  labels: {application: spilo, cluster-name: acid-shop, team: acid, environment: prod, spilo-role: replica}
  annotations: {owned-by: team-acid}
  ownerReferences:
  - {apiVersion: acid.zalan.do/v1, kind: postgresql, name: acid-shop, uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d, controller: true}
spec:
  type: ClusterIP
  selector: {application: spilo, cluster-name: acid-shop, spilo-role: replica}
  ports:
  - {name: postgresql, port: 5432, targetPort: 5432}
