"""The archive's location and credentials, parsed from environment variables (spec instance 1.4, 1.11).

Pure. The names are WAL-G's, with ``WALE_…`` as a fallback for ``WALG_…``. Keys and tokens are kept only in ``options``,
which ``repr`` omits.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pgarchive.errors import ConfigurationError
from pgarchive.protection import in_base64

Variables = Mapping[str, str]

_OFF = ("", "false", "0", "no", "off")
DEFAULT_REGION = "us-east-1"
"""S3 region if no variable sets one."""
ENDPOINTS = ("AWS_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
"""Variables with the address of an S3 store. The first that is set counts."""
_AMAZON = re.compile(
    r"\bs3(?:-fips|-accelerate)?(?:\.dualstack)?(?:[.-]([a-z]{2,4}(?:-[a-z]+)+-\d))?"
    r"\.(?:vpce\.)?amazonaws\.(?:com|com\.cn|eu)$"
)
_PARTITIONS = {"cn": "amazonaws.com.cn", "eusc": "amazonaws.eu"}
"""First word of a region → its domain, for China and the European Sovereign Cloud."""

# obstore would read most of these variables itself, but only from the environment of the process. Not every program
# that uses the archive has them there.
_AWS = (
    "access_key_id", "secret_access_key", "session_token", "role_arn", "role_session_name", "web_identity_token_file",
    "container_credentials_relative_uri", "container_credentials_full_uri", "container_authorization_token_file",
    "metadata_endpoint", "imdsv1_fallback", "checksum_algorithm", "request_payer", "skip_signature",
    "unsigned_payload", "conditional_put", "disable_bulk_delete", "server_side_encryption", "sse_kms_key_id",
    "sse_bucket_key_enabled", "sse_customer_key_base64",
)  # fmt: skip
"""Options of obstore whose variable is ``AWS_`` and the option in capital letters."""
_AWS_OTHER_NAMES = {
    "region": ("AWS_REGION", "AWS_DEFAULT_REGION"),
    "session_token": ("AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN"),
    "metadata_endpoint": ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_METADATA_ENDPOINT"),
    "aws_endpoint_url_sts": ("AWS_ENDPOINT_URL_STS", "AWS_STS_ENDPOINT"),
}
_GOOGLE = {
    "application_credentials": "GOOGLE_APPLICATION_CREDENTIALS",
    "service_account": ("GOOGLE_SERVICE_ACCOUNT", "GOOGLE_SERVICE_ACCOUNT_PATH"),
    "service_account_key": "GOOGLE_SERVICE_ACCOUNT_KEY",
    "base_url": ("GCS_ENDPOINT", "GOOGLE_BASE_URL"),
}
_AZURE_IDENTITIES: Mapping[str, Mapping[str, str | Sequence[str]]] = {
    "access_key": {"account_key": ("AZURE_STORAGE_ACCESS_KEY", "AZURE_STORAGE_ACCOUNT_KEY")},
    "sas_token": {"sas_key": ("AZURE_STORAGE_SAS_TOKEN", "AZURE_STORAGE_SAS_KEY")},
    "client_secret": {
        "client_id": "AZURE_CLIENT_ID",
        "client_secret": "AZURE_CLIENT_SECRET",
        "tenant_id": "AZURE_TENANT_ID",
    },
    "workload_identity": {
        "client_id": "AZURE_CLIENT_ID",
        "tenant_id": "AZURE_TENANT_ID",
        "federated_token_file": "AZURE_FEDERATED_TOKEN_FILE",
    },
}
"""Kind of credentials → option → variable. All options of a kind are needed."""
_AZURE_MANAGED_IDENTITY = {
    "client_id": "AZURE_CLIENT_ID",
    "object_id": "AZURE_OBJECT_ID",
    "msi_resource_id": "AZURE_MSI_RESOURCE_ID",
    "msi_endpoint": ("AZURE_MSI_ENDPOINT", "AZURE_IDENTITY_ENDPOINT"),
}
_AZURE_CLOUDS = {
    "AzureUSGovernmentCloud": ("core.usgovcloudapi.net", "https://login.microsoftonline.us"),
    "AzureChinaCloud": ("core.chinacloudapi.cn", "https://login.chinacloudapi.cn"),
    "AzureGermanCloud": ("core.cloudapi.de", "https://login.microsoftonline.de"),
}
"""Name of a cloud → (suffix of its addresses, where its tokens come from)."""


@dataclass(frozen=True)
class Location:
    """``kind`` is ``file``, ``s3``, ``gs`` or ``azure``. ``bucket`` is Azure's container, and empty for ``file``.

    ``options`` are those of obstore's store of that kind, ``client`` those of its HTTP client. ``attributes`` go with
    each object that is written, and so do ``tags``.
    """

    kind: str
    bucket: str
    path: str
    options: Mapping[str, str | bool] = field(default_factory=dict, repr=False)
    client: Mapping[str, str | bool] = field(default_factory=dict)
    attributes: Mapping[str, str] = field(default_factory=dict)
    tags: Mapping[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        return self.path if self.kind == "file" else f"{self.kind}://{self.bucket}/{self.path}"


def locate(variables: Variables) -> Location:
    """Raises ConfigurationError when no store is named, or one that is not supported.

    Settings that ``protection`` refuses are accepted here, so that PostgreSQL keeps its WAL until they are corrected.
    """
    for name, make in (("S3", _s3), ("GS", _google), ("AZ", _azure), ("FILE", _directory)):
        for variable in (f"WALG_{name}_PREFIX", f"WALE_{name}_PREFIX"):
            if variables.get(variable):
                return make(variable, variables)
    for name in ("SWIFT", "SSH"):
        if variables.get(f"WALG_{name}_PREFIX") or variables.get(f"WALE_{name}_PREFIX"):
            raise ConfigurationError(
                f"WALG_{name}_PREFIX",
                "names a kind of store that is not supported",
                "use S3, GCS, Azure or a directory",
            )
    raise ConfigurationError(
        "WALG_S3_PREFIX", "is not set", "set it, or WALG_GS_PREFIX, WALG_AZ_PREFIX or WALG_FILE_PREFIX"
    )


def is_on(value: str | None) -> bool:
    """True for any value except false, 0, no, off and the empty string."""
    return (value or "").lower() not in _OFF


def _split(variable: str, variables: Variables, scheme: str) -> tuple[str, str]:
    """(bucket, path within it) of a variable such as ``s3://bucket/path``."""
    value = variables[variable]
    bucket, _, path = value.removeprefix(f"{scheme}://").partition("/")
    if not value.startswith(f"{scheme}://") or not bucket:
        raise ConfigurationError(variable, f"is {value!r}", f"write it as {scheme}://bucket/path")
    return bucket, path.strip("/")


def _given(variables: Variables, names: Mapping[str, str | Sequence[str]]) -> dict[str, str | bool]:
    """Map each option to the first of its variables that is set."""
    found: dict[str, str | bool] = {}
    for option, variable in names.items():
        candidates = (variable,) if isinstance(variable, str) else variable
        if value := next((variables[name] for name in candidates if variables.get(name)), ""):
            found[option] = value
    return found


def _directory(variable: str, variables: Variables) -> Location:
    path = variables[variable].removeprefix("file://").removeprefix("localhost")
    if not path.startswith("/"):
        raise ConfigurationError(variable, f"is {path!r}", "use an absolute path")
    return Location("file", "", path.rstrip("/") or "/")


def _s3(variable: str, variables: Variables) -> Location:
    bucket, path = _split(variable, variables, "s3")
    options = _given(variables, {**{option: f"AWS_{option.upper()}" for option in _AWS}, **_AWS_OTHER_NAMES})
    endpoint, path_style = _s3_endpoint(variables)
    region = options.setdefault("region", _region_of(endpoint) or DEFAULT_REGION)
    if domain := _PARTITIONS.get(str(region).partition("-")[0]):
        options.setdefault("aws_endpoint_url_sts", f"https://sts.{region}.{domain}")
        if not endpoint:
            endpoint, path_style = f"https://s3.{region}.{domain}", "." in bucket
    client: dict[str, str | bool] = {}
    # A dot in the name would not match the certificate of *.s3.amazonaws.com.
    options["virtual_hosted_style_request"] = not path_style and (bool(endpoint) or "." not in bucket)
    if endpoint:
        client["allow_http"] = endpoint.startswith("http://")
        options["endpoint"] = endpoint if path_style else endpoint.replace("://", f"://{bucket}.", 1)
    if not endpoint or _AMAZON.search(endpoint):
        # Buckets with Object Lock refuse uploads without one. Not all other stores know this header.
        options.setdefault("checksum_algorithm", "SHA256")
    options |= s3_encryption(variables)
    if variables.get("WALG_S3_CA_CERT_FILE"):
        client["root_certificate_file"] = variables["WALG_S3_CA_CERT_FILE"]
    storage_class = variables.get("WALG_S3_STORAGE_CLASS")
    return Location("s3", bucket, path, options, client, {"Storage-Class": storage_class} if storage_class else {})


def _region_of(endpoint: str) -> str:
    """The region in a host name of AWS, such as ``s3.eu-central-1.amazonaws.com``; empty if it has none."""
    found = _AMAZON.search(endpoint)
    return (found[1] or "") if found else ""


def _s3_endpoint(variables: Variables) -> tuple[str, bool]:
    """Return the endpoint and whether it is path-style. WAL-E's format is ``http+path://host:port``."""
    endpoint = next((variables[name] for name in ENDPOINTS if variables.get(name)), "")
    scheme, separator, address = variables.get("WALE_S3_ENDPOINT", "").partition("://")
    protocol, _, convention = scheme.partition("+")
    if not endpoint and separator:
        endpoint = f"{protocol}://{address}"
    if endpoint and "://" not in endpoint:
        endpoint = f"https://{endpoint}"
    forced = variables.get("AWS_S3_FORCE_PATH_STYLE")
    path_style = is_on(forced) if forced else bool(endpoint) and convention != "virtualhost"
    return endpoint.rstrip("/"), path_style


def s3_encryption(variables: Variables) -> dict[str, str | bool]:
    """Return the options for server-side encryption, if any is configured.

    A customer-provided key takes precedence, because objects cannot be read without it.
    """
    if variables.get("WALG_S3_SSE_C"):
        return {"server_side_encryption": "sse-c", "sse_customer_key_base64": in_base64(variables["WALG_S3_SSE_C"])}
    key = variables.get("WALG_S3_SSE_KMS_ID", "")
    kind = variables.get("WALG_S3_SSE", "")
    if key and kind in ("", "AES256"):
        # S3 refuses a key of KMS with any other kind.
        kind = "aws:kms"
    if not kind or is_on(variables.get("WALG_DISABLE_S3_SSE", variables.get("WALE_DISABLE_S3_SSE"))):
        return {}
    return {"server_side_encryption": kind, **({"sse_kms_key_id": key} if key else {})}


def _google(variable: str, variables: Variables) -> Location:
    bucket, path = _split(variable, variables, "gs")
    options = _given(variables, _GOOGLE)
    client = {"allow_http": True} if str(options.get("base_url", "")).startswith("http://") else {}
    if client and options.keys() == {"base_url"} and not variables.get("GCE_METADATA_HOST"):
        # A store without TLS is one for tests and knows no accounts. Without a token the library would ask the metadata
        # service of the machine for one, and send it there in clear text.
        options["bearer_token"] = "anonymous"
    return Location("gs", bucket, path, options, client)


def _azure(variable: str, variables: Variables) -> Location:
    bucket, path = _split(variable, variables, "azure")
    account = variables.get("AZURE_STORAGE_ACCOUNT", "")
    if not account:
        raise ConfigurationError("AZURE_STORAGE_ACCOUNT", "is not set", "name the storage account of the container")
    # Use the first complete set of credentials, or else a managed identity.
    kind, way = next(
        ((kind, way) for kind, way in _AZURE_IDENTITIES.items() if len(_given(variables, way)) == len(way)),
        ("managed_identity", _AZURE_MANAGED_IDENTITY),
    )
    options: dict[str, str | bool] = {"account_name": account, "credential_type": kind, **_given(variables, way)}
    options |= _given(variables, {"encryption_key": "AZURE_ENCRYPTION_KEY"})
    suffix, authority = _AZURE_CLOUDS.get(variables.get("AZURE_ENVIRONMENT_NAME", ""), ("", ""))
    if "tenant_id" in options and (authority := variables.get("AZURE_AUTHORITY_HOST") or authority):
        options["authority_host"] = authority.rstrip("/")
    suffix = variables.get("AZURE_ENDPOINT_SUFFIX", "").strip(".") or suffix
    endpoint = variables.get("AZURE_STORAGE_ENDPOINT") or (f"https://{account}.blob.{suffix}" if suffix else "")
    if endpoint:
        options["endpoint"] = endpoint
    return Location("azure", bucket, path, options, {"allow_http": True} if endpoint.startswith("http://") else {})
