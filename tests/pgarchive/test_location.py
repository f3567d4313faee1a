"""The location and protection of an archive, derived from its variables."""

from __future__ import annotations

import base64
import json
import os
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from pgarchive.archiver import disk, trouble
from pgarchive.archiver.service import push_one
from pgarchive.errors import ConfigurationError, Unavailable
from pgarchive.location import locate
from pgarchive.names import STATE_DIRECTORY
from pgarchive.store import open_store
from pgarchive.wal import open_archive
from tests.support.stores.scripted_store import NEEDS_CHECKSUM, Fault, ScriptedStore, lacks_checksum, moved

pytestmark = pytest.mark.xdist_group("scripted-store")

S3 = {"WALG_S3_PREFIX": "s3://bucket/path"}
GOOGLE = {"WALG_GS_PREFIX": "gs://bucket/path"}
AZURE = {"WALG_AZ_PREFIX": "azure://container/path", "AZURE_STORAGE_ACCOUNT": "account"}
KEY = "a key of exactly thirty-two char"


@pytest.mark.parametrize(
    "variables",
    [
        {**S3, "WALG_ENVELOPE_PGP_KEY": "key"},
        {**S3, "WALG_ENVELOPE_PGP_KEY_PATH": "/key"},
        {**S3, "WALG_CSE_KMS_ID": "arn"},
        {**GOOGLE, "YC_CSE_KMS_KEY_ID": "id"},
        {**GOOGLE, "GCS_ENCRYPTION_KEY": "key"},
        {**S3, "WALG_S3_SSE_C": "too short"},
    ],
    ids=lambda variables: list(variables)[-1],
)
def test_a_protection_that_is_not_supported_is_refused(variables: dict[str, str]) -> None:
    name = list(variables)[-1]
    with pytest.raises(ConfigurationError, match=f"^{name} is "):
        open_store(variables)


def test_a_protection_setting_for_another_store_is_ignored() -> None:
    open_store({**S3, "GCS_ENCRYPTION_KEY": "key", "S3_RETENTION_PERIOD": "-1"})


@pytest.mark.system
def test_archiving_works_without_a_retention_lock(
    scripted: tuple[ScriptedStore, dict[str, str]], tmp_path: Path
) -> None:
    """The operator warns about it. Not archiving at all would be worse."""
    _, variables = scripted
    archive = open_archive({**variables, "S3_RETENTION_PERIOD": "86400"})
    history = tmp_path / "00000002.history"
    history.write_text("1\t0/3000000\tno recovery target specified\n")
    archive.push(history)
    archive.fetch(history.name, tmp_path / "fetched")
    assert (tmp_path / "fetched").read_bytes() == history.read_bytes()


def test_a_refused_setting_keeps_the_wal_and_is_reported(tmp_path: Path) -> None:
    segment = tmp_path / "data/pg_wal/000000010000000000000001"
    segment.parent.mkdir(parents=True)
    segment.write_bytes(b"")
    with pytest.raises(ConfigurationError):
        push_one(segment, {"WALG_FILE_PREFIX": str(tmp_path), "WALG_ENVELOPE_PGP_KEY_PATH": "/key"})
    assert "WALG_ENVELOPE_PGP_KEY_PATH is not supported" in str(trouble.read(tmp_path / "data")["problem"])


def test_a_refused_setting_does_not_stop_a_server_that_may_sacrifice_its_archive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    segment = tmp_path / "data/pg_wal/000000010000000000000001"
    segment.parent.mkdir(parents=True)
    segment.write_bytes(b"")
    refused = {"WALG_FILE_PREFIX": str(tmp_path), "WALG_ENVELOPE_PGP_KEY_PATH": "/key"}
    volume = os.statvfs(tmp_path)
    full = SimpleNamespace(f_blocks=volume.f_blocks, f_bfree=0, f_bavail=0, f_frsize=volume.f_frsize)
    monkeypatch.setattr(os, "statvfs", lambda _: full)
    with pytest.raises(ConfigurationError):
        push_one(segment, refused)
    push_one(segment, {**refused, disk.VARIABLE: disk.SACRIFICE})
    assert (tmp_path / STATE_DIRECTORY / disk.BACKUP_REQUEST).exists()


@pytest.mark.parametrize("given", [KEY, base64.b64encode(KEY.encode()).decode()])
def test_s3_customer_keys(given: str) -> None:
    location = locate({**S3, "WALG_S3_SSE_C": given, "WALG_S3_SSE": "AES256"})
    assert location.options["server_side_encryption"] == "sse-c"
    assert base64.b64decode(str(location.options["sse_customer_key_base64"])) == KEY.encode()
    assert given not in repr(location)


@pytest.mark.system
def test_objects_with_a_customers_key_are_read_with_it_only(scripted: tuple[ScriptedStore, dict[str, str]]) -> None:
    _, variables = scripted
    store = open_store({**variables, "WALG_S3_SSE_C": KEY})
    content = {"small": b"1", "large": bytes(20 << 20)}
    for name, text in content.items():
        store.write(name, [text])
        assert b"".join(store.read(name)) == text
        assert store.stat(name)
        with pytest.raises(Unavailable):
            b"".join(open_store(variables).read(name))


def test_a_kms_key_implies_kms_encryption() -> None:
    for kind in ("", "AES256"):
        options = locate({**S3, "WALG_S3_SSE": kind, "WALG_S3_SSE_KMS_ID": "arn"}).options
        assert (options["server_side_encryption"], options["sse_kms_key_id"]) == ("aws:kms", "arn")


@pytest.mark.system
def test_each_upload_to_amazon_has_a_checksum(scripted: tuple[ScriptedStore, dict[str, str]]) -> None:
    """Buckets with Object Lock require checksums. Other vendors' stores get them on request."""
    assert locate(S3).options["checksum_algorithm"] == "SHA256"
    endpoint = {"AWS_ENDPOINT": "https://bucket.vpce-1a-2b.s3.eu-west-1.vpce.amazonaws.com"}
    assert locate({**S3, **endpoint}).options["checksum_algorithm"] == "SHA256"
    assert "checksum_algorithm" not in locate({**S3, "AWS_ENDPOINT": "https://minio"}).options
    proxy, variables = scripted
    store = open_store({**variables, "AWS_CHECKSUM_ALGORITHM": "SHA256"})
    with proxy.meeting(NEEDS_CHECKSUM, when=lacks_checksum) as rule:
        store.write("small", [b"1"])
        store.create("new", [b"2"])
        store.write("large", [bytes(20 << 20)])
    assert rule.met == 0
    assert [stored.name for stored in store.listing("").objects] == ["large", "new", "small"]


def test_all_aws_credentials_of_a_pod_are_passed_on() -> None:
    pod_identity = {
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1:1/v1/credentials",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "/token",
    }
    options = locate({**S3, **pod_identity, "AWS_DEFAULT_REGION": "eu-west-1"}).options
    expected = {
        "container_credentials_full_uri": "http://127.0.0.1:1/v1/credentials",
        "container_authorization_token_file": "/token",
        "region": "eu-west-1",
    }
    assert expected.items() <= options.items()


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, {"credential_type": "managed_identity"}),
        ({"AZURE_CLIENT_ID": "id"}, {"credential_type": "managed_identity", "client_id": "id"}),
        (
            {
                "AZURE_CLIENT_ID": "id",
                "AZURE_TENANT_ID": "tenant",
                "AZURE_FEDERATED_TOKEN_FILE": "/token",
                "AZURE_AUTHORITY_HOST": "https://login.example/",
            },
            {
                "credential_type": "workload_identity",
                "client_id": "id",
                "tenant_id": "tenant",
                "federated_token_file": "/token",
                "authority_host": "https://login.example",
            },
        ),
        (
            {"AZURE_STORAGE_ACCESS_KEY": "key", "AZURE_CLIENT_ID": "id"},
            {"credential_type": "access_key", "account_key": "key"},
        ),
        ({"AZURE_STORAGE_SAS_KEY": "sv=1"}, {"credential_type": "sas_token", "sas_key": "sv=1"}),
    ],
)
def test_the_identity_of_a_pod_at_azure(given: dict[str, str], expected: dict[str, str]) -> None:
    assert locate({**AZURE, **given}).options == {"account_name": "account", **expected}


@pytest.mark.parametrize(
    ("document", "problem"),
    [
        ({"credential_source": {"file": "/token"}}, "which lacks audience"),
        ({"audience": "a", "subject_token_type": "b", "token_url": "c"}, "whose credential_source is not a file"),
    ],
)
def test_an_unusable_google_federation_is_refused(document: dict[str, object], problem: str, tmp_path: Path) -> None:
    file = tmp_path / "credentials.json"
    file.write_text(json.dumps({"type": "external_account", **document}))
    with pytest.raises(ConfigurationError, match=problem):
        open_store({**GOOGLE, "GOOGLE_APPLICATION_CREDENTIALS": str(file)})


def test_sovereign_clouds() -> None:
    suffix = {"AZURE_ENDPOINT_SUFFIX": "local.azurestack.external", "AZURE_ENVIRONMENT_NAME": "AzureChinaCloud"}
    assert locate({**AZURE, **suffix}).options["endpoint"] == "https://account.blob.local.azurestack.external"
    china = locate({**S3, "AWS_REGION": "cn-north-1"}).options
    assert china["endpoint"] == "https://bucket.s3.cn-north-1.amazonaws.com.cn"
    assert china["aws_endpoint_url_sts"] == "https://sts.cn-north-1.amazonaws.com.cn"
    for given in ({"AWS_REGION": "eusc-de-east-1"}, {"AWS_ENDPOINT": "https://s3.eusc-de-east-1.amazonaws.eu"}):
        europe = locate({**S3, **given}).options
        assert str(europe["endpoint"]).endswith("s3.eusc-de-east-1.amazonaws.eu")
        assert europe["aws_endpoint_url_sts"] == "https://sts.eusc-de-east-1.amazonaws.eu"
        assert (europe["region"], europe["checksum_algorithm"]) == ("eusc-de-east-1", "SHA256")


def test_the_region_may_be_part_of_the_address() -> None:
    assert locate({**S3, "AWS_ENDPOINT": "https://s3.eu-central-1.amazonaws.com"}).options["region"] == "eu-central-1"
    assert locate({**S3, "AWS_ENDPOINT": "https://minio"}).options["region"] == "us-east-1"


WRONG_REGION = moved("eu-central-1")
MALFORMED = replace(WRONG_REGION, status=400, code="AuthorizationHeaderMalformed")
"""MinIO's answer."""


@pytest.mark.system
@pytest.mark.parametrize(
    ("fault", "region", "size"),
    [(WRONG_REGION, "", 1), (WRONG_REGION, "us-west-2", 20 << 20), (MALFORMED, "", 20 << 20)],
)
def test_a_bucket_is_found_in_its_region(
    scripted: tuple[ScriptedStore, dict[str, str]], fault: Fault, region: str, size: int
) -> None:
    proxy, variables = scripted
    proxy.meet(fault, when=lambda call: call.region != "eu-central-1")
    store = open_store({**variables, "AWS_REGION": region})
    store.write("one", [bytes(size)])
    assert len(b"".join(store.read("one"))) == size
    assert len({call.region for call in proxy.calls}) == 3, "the wrong region, the question without one, the right one"


@pytest.mark.system
def test_a_region_that_the_store_does_not_name(scripted: tuple[ScriptedStore, dict[str, str]]) -> None:
    proxy, variables = scripted
    proxy.meet(moved(""))
    with pytest.raises(Unavailable, match="set AWS_REGION"):
        open_store(variables).stat("one")
