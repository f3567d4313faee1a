AWS_ACCESS_KEY_ID: ignored-the-secret-wins
AWS_REGION: eu-central-1
KUBERNETES_SCOPE_LABEL: ignored-operator-owned
USE_WALG_BACKUP: "true"
