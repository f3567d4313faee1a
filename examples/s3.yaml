# Stores WAL, base backups and logical backups of all clusters in a self-hosted S3 store with a private CA.
# Fill in your address, keys and certificate, create the buckets, and apply this to the clusters' namespace.
# It replaces the operator's configuration, so copy your existing options into it.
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
---
apiVersion: acid.zalan.do/v1
kind: OperatorConfiguration
metadata:
  name: postgresql-operator-default-configuration
configuration:
  docker_image: ghcr.io/pgherd/postgres:0.1.0
  aws_or_gcp:
    wal_s3_bucket: archives
    additional_secret_mount: s3-authority
    additional_secret_mount_path: /etc/s3
  kubernetes:
    pod_environment_secret: s3-store
  logical_backup:
    logical_backup_docker_image: ghcr.io/pgherd/postgres:0.1.0
    logical_backup_s3_bucket: dumps
    logical_backup_cronjob_environment_secret: s3-store
