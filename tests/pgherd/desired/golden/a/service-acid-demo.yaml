# A.2
apiVersion: v1
kind: Service
metadata:
  name: acid-demo
  namespace: pg-demo
  labels: {application: spilo, cluster-name: acid-demo, team: acid, spilo-role: master}
spec:
  type: ClusterIP
  selector: {application: spilo, cluster-name: acid-demo, spilo-role: master}
  ports:
  - {name: postgresql, port: 5432, targetPort: 5432}
