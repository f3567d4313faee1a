"""The archive that a pod uses, and the variables that its programs get."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from pgarchive.copy.protection import missing_key
from pgarchive.location import locate
from pgarchive.system.environment import read
from pgherd_instance.config.environment import parse
from pgherd_instance.config.wal_environment import CLONE, COPY, OWN, STANDBY, directory, has_directory, variables, write
from tests.pgherd_instance.environments import A, B, C

HERE = {"PGHERD_BUCKETS": "/srv", "WAL_BUCKET_SCOPE_PREFIX": ""}


def found(archive: str = OWN, version: str = "17", **given: str) -> dict[str, Any]:
    return dict(variables(parse({**A, **given}), archive, version))


def test_the_bucket_of_the_operator_becomes_a_complete_prefix() -> None:
    assert variables(parse(B), OWN, "17") == {
        "WALG_S3_PREFIX": "s3://acme-wal/spilo/acid-shop/5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d/wal/17",
        "WALG_S3_SSE": "AES256",
        "AWS_ACCESS_KEY_ID": "key-id",
        "AWS_SECRET_ACCESS_KEY": "secret-key",
        "AWS_REGION": "eu-west-1",
        "BACKUP_NUM_TO_RETAIN": "7",
        "BACKUP_SCHEDULE": "0 1 * * *",
        "PGARCHIVE_CLUSTER": "shop/acid-shop",
        "PGARCHIVE_CLUSTER_UID": "5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d",
        "PGARCHIVE_DATA": "/home/postgres/pgdata/pgroot/data",
        "PGPORT": "5432",
        "WALG_LOG_DESTINATION": "stderr",
    }


UID = "5d0f7b1e-8f0a-4c57-9a51-0f8a6c1c2b3d"
WITH_COPY = {**B, "COPY_WAL_S3_BUCKET": "far/away", "COPY_WAL_BUCKET_SCOPE_SUFFIX": f"/{UID}"}


def test_the_copy_inherits_the_keys_and_the_retention_but_no_address_or_credential() -> None:
    keys = {"WALG_LIBSODIUM_KEY": "new", "PGARCHIVE_EARLIER_KEY_1": "old"}
    first = {"AWS_ENDPOINT": "https://near", "WALG_S3_SSE_C": "k" * 32, "WALG_S3_STORAGE_CLASS": "STANDARD_IA"}
    assert variables(parse({**WITH_COPY, **keys, **first, "COPY_WALG_LIBSODIUM_KEY": "other"}), COPY, "17") == {
        "WALG_S3_PREFIX": f"s3://far/away/spilo/acid-shop/{UID}/wal/17",
        "WALG_S3_SSE": "AES256",
        "AWS_INSTANCE_PROFILE": "true",
        "BACKUP_NUM_TO_RETAIN": "7",
        "PGARCHIVE_CLUSTER": "shop/acid-shop",
        "PGARCHIVE_CLUSTER_UID": UID,
        **keys,
    }
    assert variables(parse(WITH_COPY), OWN, "17") == variables(parse(B), OWN, "17")


def test_a_copy_with_an_endpoint_is_encrypted_if_the_first_store_is() -> None:
    pod = {**WITH_COPY, "COPY_AWS_ENDPOINT": "https://far", "WALG_S3_SSE": "AES256"}
    assert "server_side_encryption" in locate(variables(parse(pod), COPY, "17")).options
    chosen = {**pod, "COPY_WALG_DISABLE_S3_SSE": "true"}
    assert "server_side_encryption" not in locate(variables(parse(chosen), COPY, "17")).options

    for given, is_refused in (({}, True), ({"COPY_PGARCHIVE_WITHOUT_KEY": "true"}, False)):
        environment = parse({**pod, "WALG_S3_SSE_KMS_ID": "arn", **given})
        assert bool(missing_key(*(variables(environment, one, "17") for one in (OWN, COPY)))) == is_refused


def test_a_copy_without_credentials_uses_the_identity_of_the_pod() -> None:
    pod = {**WITH_COPY, "AWS_ROLE_ARN": "role", "AWS_WEB_IDENTITY_TOKEN_FILE": "/token"}
    assert variables(parse(pod), COPY, "17")["AWS_ROLE_ARN"] == "role"
    assert "AWS_ROLE_ARN" not in variables(parse({**pod, "COPY_AWS_ACCESS_KEY_ID": "far"}), COPY, "17")


def test_there_is_no_copy_without_the_field_or_without_an_archive() -> None:
    assert not variables(parse({**B, "COPY_WAL_S3_BUCKET": "of-a-sidecar"}), COPY, "17")
    assert not variables(parse({**WITH_COPY, "PGHERD_ARCHIVE": "false"}), COPY, "17")


def test_a_clones_source_elsewhere_inherits_nothing_and_may_be_of_any_version() -> None:
    source = variables(parse({**B, "CLONE_WAL_S3_BUCKET": "of-others"}), CLONE, "17")
    prefix = "s3://of-others/spilo/acid-shop-old/efd12e58-5786-11e8-b5a7-06148230260c/wal/"
    assert (source["WALG_S3_PREFIX"], source["AWS_INSTANCE_PROFILE"]) == (prefix, "true")
    assert "AWS_ACCESS_KEY_ID" not in source
    assert "BACKUP_NUM_TO_RETAIN" not in source


def test_a_clone_from_the_same_bucket_needs_no_access_of_its_own() -> None:
    store = {"AWS_ENDPOINT": "https://s3:9000", "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
    pod = {**B, **store}
    source = variables(parse(pod), CLONE, "17")
    assert store.items() <= source.items()
    assert "/acid-shop-old/" in source["WALG_S3_PREFIX"]
    assert "AWS_ENDPOINT" not in variables(parse({**pod, "CLONE_AWS_REGION": "eu-north-1"}), CLONE, "17")


IRSA = {"AWS_ROLE_ARN": "arn:role", "AWS_WEB_IDENTITY_TOKEN_FILE": "/var/run/token"}


@pytest.mark.parametrize("archive", [CLONE, STANDBY])
def test_a_source_in_the_same_bucket_keeps_region_and_encryption(archive: str) -> None:
    """The operator gives each source a role of its own where pods have one."""
    pod = {**A, **IRSA, "AWS_REGION": "eu-north-1", "WALG_LIBSODIUM_KEY": "k", "WAL_S3_BUCKET": "wal"}
    pod["PGARCHIVE_EARLIER_KEY_1"] = "old"
    given = {"WALE_S3_PREFIX": "s3://wal/spilo/old/wal/17", **IRSA, "AWS_ROLE_ARN": "arn:other"}
    source = variables(parse({**pod, **{f"{archive}{name}": value for name, value in given.items()}}), archive, "17")
    assert source["AWS_REGION"] == "eu-north-1"
    assert (source["WALG_LIBSODIUM_KEY"], source["PGARCHIVE_EARLIER_KEY_1"]) == ("k", "old")
    assert source["AWS_ROLE_ARN"] == "arn:other"


def test_a_source_in_another_directory_gets_only_the_earlier_keys() -> None:
    buckets = {"WAL_S3_BUCKET": "on-this-machine", "CLONE_WAL_S3_BUCKET": "on-this-machine"}
    keys = {"PGARCHIVE_EARLIER_KEY_1": "earlier", "WALG_LIBSODIUM_KEY": "present"}
    source = found(CLONE, **HERE, **buckets, **keys, CLONE_SCOPE="old")
    assert source["WALG_FILE_PREFIX"] == "/srv/spilo/old/wal/"
    assert source.keys() & keys == {"PGARCHIVE_EARLIER_KEY_1"}


def test_the_identity_of_a_source_is_not_mixed_with_the_clusters_own() -> None:
    pod = {**A, "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "WAL_S3_BUCKET": "wal"}
    given = {f"CLONE_{name}": value for name, value in IRSA.items()}
    source = variables(parse({**pod, **given, "CLONE_SCOPE": "old", "CLONE_WAL_S3_BUCKET": "wal"}), CLONE, "17")
    assert source["AWS_ROLE_ARN"] == "arn:role"
    assert "AWS_ACCESS_KEY_ID" not in source


POD_IDENTITY = {
    "AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1:9",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "/var/run/token",
}
WORKLOAD = {"AZURE_CLIENT_ID": "pod", "AZURE_TENANT_ID": "tenant", "AZURE_FEDERATED_TOKEN_FILE": "/var/run/token"}
ELSEWHERE = {
    "s3": {"WAL_S3_BUCKET": "far"},
    "azure": {"WAL_AZ_CONTAINER": "far", "AZURE_STORAGE_ACCOUNT": "far"},
    "gs": {"WAL_GS_BUCKET": "far"},
}


def options_of(archive: str, kind: str, pod: dict[str, str], **given: str) -> dict[str, Any]:
    """Return the client's options for an archive in another bucket."""
    place = {**ELSEWHERE[kind], "SCOPE": "old", "WAL_BUCKET_SCOPE_SUFFIX": f"/{UID}", **given}
    other = {archive + name: value for name, value in place.items()}
    return dict(locate(found(archive, WAL_S3_BUCKET="near", **pod, **other)).options)


@pytest.mark.parametrize("archive", [COPY, CLONE, STANDBY])
def test_another_bucket_gets_the_token_of_the_pod_and_keeps_its_own_role(archive: str) -> None:
    token = {"web_identity_token_file": "/var/run/token"}
    assert options_of(archive, "s3", IRSA).items() >= {"role_arn": "arn:role", **token}.items()
    assert options_of(archive, "s3", IRSA, AWS_ROLE_ARN="far").items() >= {"role_arn": "far", **token}.items()
    assert options_of(archive, "s3", POD_IDENTITY)["container_authorization_token_file"] == "/var/run/token"
    assert token.keys().isdisjoint(options_of(archive, "s3", IRSA, AWS_ACCESS_KEY_ID="a", AWS_SECRET_ACCESS_KEY="b"))

    azure = options_of(archive, "azure", {**WORKLOAD, "AZURE_AUTHORITY_HOST": "https://login"}, AZURE_CLIENT_ID="far")
    assert (azure["credential_type"], azure["client_id"], azure["tenant_id"]) == ("workload_identity", "far", "tenant")
    assert azure["authority_host"] == "https://login"
    assert options_of(archive, "azure", {}, AZURE_CLIENT_ID="far")["credential_type"] == "managed_identity"


@pytest.mark.parametrize("archive", [COPY, CLONE, STANDBY])
def test_another_bucket_gets_googles_federation_but_no_key(archive: str, tmp_path: Path) -> None:
    pod = {"GOOGLE_APPLICATION_CREDENTIALS": str(file := tmp_path / "google.json")}
    file.write_text('{"type": "external_account"}')
    assert options_of(archive, "gs", pod) == {"application_credentials": str(file)}
    file.write_text('{"type": "service_account"}')
    assert options_of(archive, "gs", pod) == {}


def test_a_source_at_azure_is_in_the_clusters_container() -> None:
    account = {"AZURE_STORAGE_ACCOUNT": "acme", "CLONE_AZURE_STORAGE_ACCOUNT": "acme", "AZURE_CLIENT_ID": "id"}
    source = variables(parse({**A, **account, "WAL_AZ_CONTAINER": "wal", "CLONE_SCOPE": "old"}), CLONE, "17")
    assert source["WALG_AZ_PREFIX"] == "azure://wal/spilo/old/wal/"
    assert source["AZURE_CLIENT_ID"] == "id"


def test_a_standbys_source_is_named_by_its_prefix() -> None:
    assert variables(parse(C), STANDBY, "17")["WALG_S3_PREFIX"] == C["STANDBY_WALE_S3_PREFIX"]
    assert variables(parse(C), OWN, "17") == {}


@pytest.mark.parametrize(
    ("given", "name", "value"),
    [
        ({"WAL_GS_BUCKET": "b"}, "WALG_GS_PREFIX", "gs://b/spilo/pg-demo-acid-demo/wal/17"),
        ({"WAL_GS_BUCKET": "b", "POD_NAMESPACE": "default"}, "WALG_GS_PREFIX", "gs://b/spilo/acid-demo/wal/17"),
        ({"WAL_S3_BUCKET": "on-this-machine", **HERE}, "WALG_FILE_PREFIX", "/srv/spilo/acid-demo/wal/17"),
        ({"WAL_S3_BUCKET": "s", **HERE}, "WALG_S3_PREFIX", "s3://s/spilo/acid-demo/wal/17"),
        ({"WALG_FILE_PREFIX": "/mnt/a"}, "WALG_FILE_PREFIX", "/mnt/a"),
        ({"WALG_AZ_PREFIX": "azure://c/x"}, "WALG_AZ_PREFIX", "azure://c/x"),
        ({"WALE_S3_PREFIX": "s3://old", "WALG_S3_PREFIX": "s3://new"}, "WALG_S3_PREFIX", "s3://new"),
        ({"WALE_S3_PREFIX": "s3://old"}, "WALG_S3_PREFIX", "s3://old"),
        ({"WAL_S3_BUCKET": "s", "WAL_GS_BUCKET": "g"}, "WALG_S3_PREFIX", "s3://s/spilo/pg-demo-acid-demo/wal/17"),
    ],
)
def test_each_store_has_its_prefix(given: dict[str, str], name: str, value: str) -> None:
    result = found(**given)
    assert {key: text for key, text in result.items() if key.endswith("_PREFIX")} == {name: value}


def test_a_custom_endpoint() -> None:
    result = found(WAL_S3_BUCKET="b", AWS_ENDPOINT="https://minio:9000")
    assert result["AWS_S3_FORCE_PATH_STYLE"] == "true"
    assert result["WALE_S3_ENDPOINT"] == "https+path://minio:9000"
    assert "WALG_S3_SSE" not in result
    result = found(WAL_S3_BUCKET="b", WALE_S3_ENDPOINT="http+virtualhost://store:80")
    assert (result["AWS_ENDPOINT"], result["AWS_S3_FORCE_PATH_STYLE"]) == ("http://store:80", "false")
    assert (
        found(WAL_S3_BUCKET="b", AWS_ENDPOINT="http://x", AWS_S3_FORCE_PATH_STYLE="0")["AWS_S3_FORCE_PATH_STYLE"]
        == "false"
    )


def test_the_schedule_reaches_the_backup_program() -> None:
    assert found(WAL_GS_BUCKET="b", BACKUP_SCHEDULE="30 */6 * * *")["BACKUP_SCHEDULE"] == "30 */6 * * *"


@pytest.mark.parametrize(
    ("bucket", "region"),
    [
        ("wal-eu-central-1-live", "eu-central-1"),
        ("wal-us-gov-west-1", "us-gov-west-1"),
        ("wal-eusc-de-east-1", "eusc-de-east-1"),
        ("ferry-backups-3-prod", None),
        ("neu-west-1-town", None),
    ],
)
def test_the_region_may_be_part_of_the_buckets_name(bucket: str, region: str | None) -> None:
    assert found(WAL_S3_BUCKET=bucket, SCOPE="in-eu-west-1-live").get("AWS_REGION") == region


def test_an_address_by_the_variable_of_other_programs() -> None:
    result = found(WAL_S3_BUCKET="b", AWS_ENDPOINT_URL="https://minio:9000")
    assert (result["AWS_ENDPOINT"], "WALG_S3_SSE" in result) == ("https://minio:9000", False)


def test_a_key_of_kms_is_used() -> None:
    assert found(WAL_S3_BUCKET="b", WALG_S3_SSE_KMS_ID="arn")["WALG_S3_SSE"] == "aws:kms"


def test_the_directory_holds_exactly_the_variables_and_is_private(tmp_path: Path) -> None:
    place = tmp_path / "etc" / "env"
    write(place, {"A": "1", "GONE": "x"})
    write(place, {"A": "2", "B": "3"})
    assert {file.name: file.read_text() for file in place.iterdir()} == {"A": "2", "B": "3"}
    assert (place.stat().st_mode & 0o777, (place / "A").stat().st_mode & 0o777) == (0o700, 0o600)
    assert directory(parse(B), CLONE) == Path("/run/etc/wal-e.d/env-clone-acid-shop-old")


def test_a_multi_line_key_arrives_complete(tmp_path: Path) -> None:
    """Readers of the directory use only the first line of each file."""
    key = "-----BEGIN PGP PRIVATE KEY BLOCK-----\n\nlQPG\n-----END PGP PRIVATE KEY BLOCK-----"
    write(tmp_path, {"WALG_PGP_KEY": f"{key}\n"})
    assert read(tmp_path)["WALG_PGP_KEY"].replace("\\n", "\n") == key


def test_a_version_that_the_cluster_never_had_has_no_directory(tmp_path: Path) -> None:
    (tmp_path / "wal/18").mkdir(parents=True)
    there, missing, unmounted = ({"WALG_FILE_PREFIX": str(tmp_path / each)} for each in ("wal/18", "wal/17", "gone/18"))
    assert [has_directory(variables) for variables in (there, missing, unmounted)] == [True, False, True]
    assert has_directory({"WALG_S3_PREFIX": "s3://backups/wal/17"})
