"""Options for cloud storage, cloud credentials and the deprecated Scalyr sidecar (spec api 3.4.8, 3.4.13)."""

from __future__ import annotations

from pgherd.api.configuration.option import SAME, OptionSection, State, option, secret
from pgherd.api.types import CpuOrEmpty, MemoryOrEmpty, SecretText


class AwsOrGcp(OptionSection):
    """Section ``aws_or_gcp``."""

    wal_s3_bucket: str = option("")
    """S3 bucket for WAL and base backups: `WAL_S3_BUCKET` plus empty `WAL_BUCKET_SCOPE_PREFIX` and
    `WAL_BUCKET_SCOPE_SUFFIX=/<cluster UID>`. Also used for clones without `s3_wal_path`.
    """
    aws_region: str = option("eu-central-1", schema_default=SAME, missing="")
    """Region of the EBS API client used by modes `ebs` and `mixed`. Not used for backups."""
    wal_gs_bucket: str = option("")
    """GCS bucket for WAL: `WAL_GS_BUCKET` plus the scope variables; second choice for clones."""
    gcp_credentials: str = option("")
    """Value of `GOOGLE_APPLICATION_CREDENTIALS` in database pods (and `CLONE_GOOGLE_APPLICATION_CREDENTIALS` for GCS
    clones).
    """
    wal_az_storage_account: str = option("")
    """Azure storage account for WAL: `AZURE_STORAGE_ACCOUNT` plus the scope variables; third choice for clones."""
    log_s3_bucket: str = option("")
    """S3 bucket for Postgres log shipping: `LOG_S3_BUCKET`, `LOG_BUCKET_SCOPE_SUFFIX`, `LOG_BUCKET_SCOPE_PREFIX`."""
    kube_iam_role: str = option("")
    """Value of pod annotation `iam.amazonaws.com/role` (database and backup pods)."""
    irsa_role_arn: str = option("")
    """Role ARN written as annotation `eks.amazonaws.com/role-arn` to the pod service account and kept in sync
    (removed again when emptied); also sets `CLONE_`/`STANDBY_` `AWS_ROLE_ARN` and `AWS_WEB_IDENTITY_TOKEN_FILE`.
    """
    additional_secret_mount: str = option("")
    """Secret mounted into all containers of database and backup pods."""
    additional_secret_mount_path: str = option("")
    """Mount path of that secret."""


class Scalyr(OptionSection):
    """Section ``scalyr``."""

    scalyr_api_key: SecretText = secret(state=State.DEPRECATED)
    """Deprecated group. API key of the Scalyr sidecar; environment variable `SCALYR_API_KEY` wins. Sidecar is added
    only when key and image are both set.
    """
    scalyr_image: str = option("", state=State.DEPRECATED)
    """Image of the Scalyr sidecar (container name `scalyr-sidecar`)."""
    scalyr_server_url: str = option(
        "https://upload.eu.scalyr.com", schema_default=SAME, missing="", state=State.DEPRECATED
    )
    """Passed as `SCALYR_SERVER_URL` when not empty."""
    scalyr_cpu_request: CpuOrEmpty = option("100m", schema_default=SAME, missing="", state=State.DEPRECATED)
    """CPU request of the Scalyr sidecar."""
    scalyr_memory_request: MemoryOrEmpty = option("50Mi", schema_default=SAME, missing="", state=State.DEPRECATED)
    """Memory request of the Scalyr sidecar."""
    scalyr_cpu_limit: CpuOrEmpty = option("1", schema_default=SAME, missing="", state=State.DEPRECATED)
    """CPU limit of the Scalyr sidecar."""
    scalyr_memory_limit: MemoryOrEmpty = option("500Mi", schema_default=SAME, missing="", state=State.DEPRECATED)
    """Memory limit of the Scalyr sidecar."""
