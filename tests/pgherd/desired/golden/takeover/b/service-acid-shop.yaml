apiVersion: v1
kind: Service
metadata:
  name: acid-shop
  namespace: shop
  uid: uid-of-Service-acid-shop
  resourceVersion: '7'
  creationTimestamp: '2026-03-02T11:00:00Z'
  labels:
    application: spilo
    cluster-name: acid-shop
    environment: prod
    spilo-role: master
    team: acid
  annotations:
    external-dns.alpha.kubernetes.io/hostname: acid-shop.shop.db.example.com,shop.acid.db.example.com
    owned-by: team-acid
  ownerReferences:
  - apiVersion: acid.zalan.do/v1
    kind: postgresql
    name: acid-shop
    uid: 5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d
    controller: true
  managedFields:
  - manager: postgres-operator
    operation: Update
    apiVersion: v1
    time: '2026-03-02T11:00:00Z'
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata: {}
      f:spec: {}
spec:
  ports:
  - name: postgresql
    protocol: TCP
    port: 5432
    targetPort: 5432
    nodePort: 31284
  selector:
    application: spilo
    cluster-name: acid-shop
    spilo-role: master
  clusterIP: 10.96.70.110
  clusterIPs:
  - 10.96.70.110
  type: LoadBalancer
  sessionAffinity: None
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  externalTrafficPolicy: Cluster
  ipFamilies:
  - IPv4
  ipFamilyPolicy: SingleStack
  allocateLoadBalancerNodePorts: true
  internalTrafficPolicy: Cluster
