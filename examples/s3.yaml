# The Secrets for a self-hosted S3 store with a private CA. values/s3.yaml makes the operator use them.
# Fill in your address, keys and certificate, and apply this to every namespace that has clusters.
apiVersion: v1
kind: Secret
metadata:
  name: s3-authority
stringData:
  ca.crt: |
    -----BEGIN CERTIFICATE-----
    the certificate that the store's was signed with
    -----END CERTIFICATE-----
---
apiVersion: v1
kind: Secret
metadata:
  name: s3-store
stringData:
  AWS_ACCESS_KEY_ID: access
  AWS_SECRET_ACCESS_KEY: secret
  AWS_ENDPOINT: https://s3.example.com:9000
  WALG_S3_CA_CERT_FILE: /etc/s3/ca.crt
