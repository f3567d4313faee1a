apiVersion: v2
name: pgherd
description: PostgreSQL clusters on Kubernetes, highly available, explainable, drop-in for the Zalando Postgres Operator
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.27.0-0"
home: https://github.com/pgherd/pgherd
sources: [https://github.com/pgherd/pgherd]
keywords: [postgresql, patroni, operator, database]
