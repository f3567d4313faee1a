# Helm values that store WAL, base backups and logical backups of all clusters in S3. Create both buckets, and apply
# the Secrets of ../s3.yaml first: pods do not start without them.
configuration:
  aws_or_gcp:
    wal_s3_bucket: archives
    additional_secret_mount: s3-authority
    additional_secret_mount_path: /etc/s3
  kubernetes:
    pod_environment_secret: s3-store
  logical_backup:
    logical_backup_s3_bucket: dumps
    logical_backup_cronjob_environment_secret: s3-store
