# A.3
apiVersion: v1
kind: Service
metadata:
  name: acid-demo-repl
  namespace: pg-demo
  labels: {application: spilo, cluster-name: acid-demo, team: acid, spilo-role: replica}
spec:
  type: ClusterIP
  selector: {application: spilo, cluster-name: acid-demo, spilo-role: replica}
  ports:
  - {name: postgresql, port: 5432, targetPort: 5432}
