"""A base backup continues while its pod's tokens and credentials are repeatedly replaced."""

from __future__ import annotations

import json
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgarchive.archive import open_archive, read_contents
from pgarchive.backup import full
from pgarchive.restore.verify import problems
from tests.pgarchive.databases import Source, source
from tests.support.stores.aws import s3
from tests.support.stores.google_storage import Storage
from tests.support.stores.rotating_identities import LIVE, ROLE, TENANT, Identity, blobs, identity
from tests.support.stores.scripted_store import Call, Fault, ScriptedStore, scripted_store

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("archive-rotating-identities")]
EXPIRED = Fault(403, "ExpiredToken", "The provided token has expired.")
SMALL_PARTS = full.Options(threads=2, part_size=512 << 10)


@pytest.fixture(scope="module")
def original() -> Iterator[Source]:
    with source(18) as original, original.database.running(**original.archiving):
        yield original


@pytest.fixture
def pod(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[Identity, str, str]]:
    """Set up the pod's environment, so that no test can reach the metadata service of a real machine."""
    with identity(tmp_path) as (known, address, with_tls):
        host = address.removeprefix("http://")
        for name in ("GCE_METADATA_HOST", "GCE_METADATA_IP"):
            monkeypatch.setenv(name, host)
        monkeypatch.setenv("AWS_METADATA_ENDPOINT", f"{address}/no-instance")
        monkeypatch.setenv("AZURE_MSI_ENDPOINT", f"{address}/no-instance")
        yield known, address, with_tls


def back_up(original: Source, store: ScriptedStore, known: Identity, variables: dict[str, str]) -> None:
    """Make a backup, and read it again. The store refuses credentials that have expired."""

    def is_outdated(call: Call) -> bool:
        return not known.accepts(call.access_key or call.headers.get("authorization", ""))

    with store.meeting(EXPIRED, when=is_outdated) as rule:
        archive = open_archive(store.in_front_of(variables))
        made = full.back_up(archive, original.database.data, original.database.conninfo, SMALL_PARTS)
        faults = problems(archive, read_contents(archive), made, 2)
    assert [fault for fault in faults if "WAL file" not in fault] == []
    assert (rule.met, known.refused) == (0, [])
    assert known.given > 2 * LIVE


@pytest.mark.parametrize("kind", ["irsa", "pod-identity"])
def test_aws(kind: str, original: Source, pod: tuple[Identity, str, str], tmp_path: Path) -> None:
    known, address, with_tls = pod
    token = str(known.token_file)
    variables = {"WALG_S3_PREFIX": "s3://archives/path"}
    if kind == "irsa":
        variables |= {"AWS_ROLE_ARN": ROLE, "AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ENDPOINT_URL_STS": with_tls}
        variables["WALG_S3_CA_CERT_FILE"] = str(tmp_path / "authority.crt")
    else:
        variables["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = f"{address}/v1/credentials"
        variables["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"] = token
    with s3(tmp_path) as storage, scripted_store(storage) as store:
        back_up(original, store, known, {**variables, "AWS_ENDPOINT": storage})


@pytest.mark.parametrize("kind", ["workload-identity", "managed-identity"])
def test_azure(kind: str, original: Source, pod: tuple[Identity, str, str]) -> None:
    known, address, _ = pod
    variables = {"WALG_AZ_PREFIX": "azure://archives/path", "AZURE_STORAGE_ACCOUNT": "account"}
    if kind == "workload-identity":
        variables |= {"AZURE_CLIENT_ID": "client", "AZURE_TENANT_ID": TENANT, "AZURE_AUTHORITY_HOST": address}
        variables["AZURE_FEDERATED_TOKEN_FILE"] = str(known.token_file)
    else:
        variables["AZURE_CLIENT_ID"] = "assigned"
        variables["AZURE_MSI_ENDPOINT"] = f"{address}/metadata/identity/oauth2/token"
    with blobs() as storage, scripted_store(storage) as store:
        back_up(original, store, known, {**variables, "AZURE_STORAGE_ENDPOINT": storage})


def test_google(original: Source, pod: tuple[Identity, str, str], storage: Storage) -> None:
    """GKE gives a pod its tokens by the address of the metadata service."""
    known, address, _ = pod
    variables = {**storage.variables(uuid.uuid4().hex), "GCE_METADATA_HOST": address.removeprefix("http://")}
    with scripted_store(storage.address) as store:
        back_up(original, store, known, variables)


@pytest.mark.long
def test_google_from_another_cloud(
    original: Source, pod: tuple[Identity, str, str], storage: Storage, tmp_path: Path
) -> None:
    known, address, _ = pod
    credentials = {
        "type": "external_account",
        "audience": "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/a/providers/b",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": f"{address}/v1/token",
        "service_account_impersonation_url": f"{address}/impersonate",
        "credential_source": {"file": str(known.token_file)},
    }
    (tmp_path / "credentials.json").write_text(json.dumps(credentials))
    variables = storage.variables(uuid.uuid4().hex)
    variables["GOOGLE_APPLICATION_CREDENTIALS"] = str(tmp_path / "credentials.json")
    with scripted_store(storage.address) as store:
        back_up(original, store, known, variables)
