"""A cluster's own object store, and the schedule of its base backups."""

from __future__ import annotations

from typing import Annotated, Self

from pydantic import AfterValidator, Field, model_validator

from pgherd.api.base import ApiModel, Schema
from pgherd.api.faults import DECODING, problem
from pgherd.api.manifest.transfer import SecretName
from pgherd.api.types import Int32, matching

P_DESTINATION = r"^(s3|gs|azure)://[a-zA-Z0-9][-._a-zA-Z0-9]*(/[-_=a-zA-Z0-9][-._=a-zA-Z0-9]*)*/?$"
P_ENDPOINT = r"^https?://[^@ ]+$"
Destination = Annotated[
    str,
    AfterValidator(matching(P_DESTINATION, "a bucket", "write s3://BUCKET, gs://BUCKET or azure://CONTAINER")),
    Schema({"pattern": P_DESTINATION}),
]
Endpoint = Annotated[
    str,
    AfterValidator(
        matching(P_ENDPOINT, "an HTTP or HTTPS address without a login", "write it like https://minio.example.org:9000")
    ),
    Schema({"pattern": P_ENDPOINT}),
]


class Bucket(ApiModel):
    """The checks and the parts of a store's address. Each subclass describes the fields."""

    destination: str | None = None
    endpoint: str | None = None
    region: str | None = None
    storage_account: str | None = None
    secret_name: str | None = None

    @property
    def scheme(self) -> str:
        """``s3``, ``gs`` or ``azure``; empty without a destination."""
        return (self.destination or "").partition("://")[0]

    @property
    def bucket(self) -> str:
        """The bucket or container, with the path in it."""
        return (self.destination or "").partition("://")[2].rstrip("/")

    @property
    def root(self) -> tuple[str, ...]:
        """The server and the bucket, without the path."""
        server = (self.endpoint or "").rstrip("/"), self.storage_account or ""
        return *server, self.scheme, self.bucket.partition("/")[0]

    @property
    def place(self) -> str:
        """The folder of all archives, with its server. Two stores overlap if one begins with the other."""
        return f"{(self.endpoint or '').rstrip('/')} {self.storage_account or ''} {self.scheme}://{self.bucket}/spilo/"

    @model_validator(mode="after")
    def _fields_fit_the_store(self) -> Self:
        if not self.scheme and (self.endpoint or self.secret_name):
            raise problem("has an endpoint or a Secret, but no destination", "add destination", kind=DECODING)
        if self.region and self.scheme != "s3":
            raise problem("has a region, which only S3 uses", "remove region", kind=DECODING)
        if bool(self.storage_account) != (self.scheme == "azure"):
            raise problem("needs storageAccount for Azure, and only for Azure", "add or remove it", kind=DECODING)
        return self


class Copy(Bucket):
    """A second store for the archive. It inherits the libsodium or PGP key, but no address or credential."""

    destination: Destination
    """`s3://BUCKET`, `gs://BUCKET` or `azure://CONTAINER`, optionally with a path. The copy is below it, in
    `spilo/CLUSTER/UID`. Choose another provider or account than that of the first archive.
    """
    endpoint: Endpoint | None = None
    """Address of a store other than the provider's, such as MinIO."""
    region: str | None = None
    """Region of an S3 bucket. AWS usually needs none."""
    storage_account: str | None = Field(default=None, alias="storageAccount")
    """Storage account of an Azure container."""
    secret_name: SecretName | None = Field(default=None, alias="secretName")
    """Secret with the same keys as that of `spec.backup.secretName`. Without it, pods use their identity. Pods read it
    when they start.
    """
    retain: Annotated[Int32, Field(ge=1)] | None = None
    """Keep this many base backups and this many days in the copy. The default is that of the first archive."""


class Backup(Bucket):
    """Base backups and the WAL archive. Each field replaces the operator's options and variables for this cluster."""

    destination: Destination | None = None
    """`s3://BUCKET`, `gs://BUCKET` or `azure://CONTAINER`, optionally with a path. The archive is below it, in
    `spilo/CLUSTER/UID`. After a change, earlier backups stay in the previous place, where retention no longer applies.
    """
    endpoint: Endpoint | None = None
    """Address of a store other than the provider's, such as MinIO."""
    region: str | None = None
    """Region of an S3 bucket. AWS usually needs none."""
    storage_account: str | None = Field(default=None, alias="storageAccount")
    """Storage account of an Azure container."""
    secret_name: SecretName | None = Field(default=None, alias="secretName")
    """Secret with the keys `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, or `GOOGLE_SERVICE_ACCOUNT_KEY`, or
    `AZURE_STORAGE_ACCESS_KEY`, `AZURE_STORAGE_SAS_TOKEN` or a service principal. Without it, pods use their identity or
    the operator's variables. Pods read it when they start.
    """
    schedule: str | None = None
    """Cron schedule of base backups in UTC. The default is `0 1 * * *`."""
    retain: Annotated[Int32, Field(ge=1)] | None = None
    """Keep this many base backups and this many days, with the WAL since the oldest backup. The default is 5."""
    expire_earlier_versions: bool | None = Field(default=None, alias="expireEarlierVersions")
    """`true`: delete the backups and WAL of earlier major versions once the running version alone fulfills `retain`.
    By default, they stay forever. Needs pgherd's image.
    """
    recover: bool | None = None
    """`true`: a new cluster continues the latest archive of its name and namespace. It starts empty, or from `clone`,
    only if the store has none. `false`: this cluster replaces those archives without their data. If unset, a new
    cluster waits for this choice while there are any, unless `pgherd delete` has freed its name. Needs pgherd's image.
    """
    copy_: Copy | None = Field(default=None, alias="copy")
    """A second store, which gets a copy of the backups and the WAL. PostgreSQL never waits for it. `recover` reads both
    stores. Needs pgherd's image.
    """
