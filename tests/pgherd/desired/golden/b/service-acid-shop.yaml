# B.2
apiVersion: v1
kind: Service
metadata:
  name: acid-shop
  namespace: shop
  labels: {application: spilo, cluster-name: acid-shop, team: acid, environment: prod, spilo-role: master}
  annotations:
    external-dns.alpha.kubernetes.io/hostname: acid-shop.shop.db.example.com,shop.acid.db.example.com
    owned-by: team-acid
  ownerReferences:
  - {apiVersion: acid.zalan.do/v1, kind: postgresql, name: acid-shop, uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d, controller: true}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Cluster
  loadBalancerSourceRanges: [10.0.0.0/8]
  selector: {application: spilo, cluster-name: acid-shop, spilo-role: master}
  ports:
  - {name: postgresql, port: 5432, targetPort: 5432}
