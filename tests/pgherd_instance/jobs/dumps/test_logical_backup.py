"""Source selection and retention of dumps. Complete dumps are tested in ``tests/system/e2e``."""

from __future__ import annotations

import json
import os
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import TCPServer
from typing import Any

import pytest

from pgarchive.errors import ArchiveError
from pgarchive.location import locate
from pgarchive.store import open_store
from pgherd_instance.jobs.dumps import dump_files
from pgherd_instance.jobs.dumps.dump_store import outdated, variables
from pgherd_instance.jobs.dumps.logical_backup import pods, sources
from pgherd_instance.system.errors import ConfigurationError, InstanceError
from tests.support.stores.google_storage import Storage, google_storage

SCOPE = {"SCOPE": "acid-a"}


def member(address: str, role: str, replication: str = "") -> dict[str, Any]:
    patroni = f'{{"state": "running", "replication_state": "{replication}"}}'
    metadata = {"labels": {"spilo-role": role}, "annotations": {"status": patroni}}
    return {"metadata": metadata, "status": {"podIP": address}}


def test_a_streaming_replica_is_preferred_to_the_primary() -> None:
    primary, behind = member("1", "master"), member("2", "replica", "in archive recovery")
    assert sources(SCOPE, [primary, behind, member("3", "replica", "streaming")]) == ["3", "1", "2"]
    assert sources(SCOPE, [behind, primary]) == ["1", "2"]
    with pytest.raises(InstanceError, match="acid-a has no pod to dump from"):
        sources(SCOPE, [member("", "master")])


def test_the_newest_dump_stays_however_old_it_is() -> None:
    now = int(time.time())
    ages = [60, 40, 20]
    dumps = [now - days * 86400 for days in ages]
    assert outdated("", dumps) == []
    assert outdated("30 days", dumps) == dumps[:2]
    assert outdated("1 month", dumps) == dumps[:2]
    assert outdated("1 day", dumps) == dumps[:2]
    assert outdated("7 weeks", dumps) == dumps[:1]
    assert outdated("a while", dumps) == [], "what is not understood removes nothing"


JOB = {
    "SCOPE": "acid-a",
    "LOGICAL_BACKUP_S3_BUCKET": "dumps",
    "LOGICAL_BACKUP_S3_BUCKET_PREFIX": "spilo",
    "LOGICAL_BACKUP_S3_BUCKET_SCOPE_SUFFIX": "/uid",
}


@pytest.mark.parametrize(
    ("given", "place"),
    [
        ({}, "s3://dumps/spilo/acid-a/uid/logical_backups"),
        ({"LOGICAL_BACKUP_PROVIDER": "gcs"}, "gs://dumps/spilo/acid-a/uid/logical_backups"),
        (
            {
                "LOGICAL_BACKUP_PROVIDER": "az",
                "LOGICAL_BACKUP_AZURE_STORAGE_CONTAINER": "box",
                "LOGICAL_BACKUP_AZURE_STORAGE_ACCOUNT_NAME": "account",
            },
            "azure://box/dumps/spilo/acid-a/uid/logical_backups",
        ),
        (
            {"LOGICAL_BACKUP_S3_BUCKET": "", "LOGICAL_BACKUP_FOLDER": "/srv/dumps"},
            "/srv/dumps/spilo/acid-a/uid/logical_backups",
        ),
    ],
)
def test_dumps_use_the_zalando_paths(given: dict[str, str], place: str) -> None:
    """On Azure, the bucket name is the first folder in the container."""
    assert str(locate(variables({**JOB, **given}))) == place


def test_dumps_are_encrypted_as_configured() -> None:
    options = locate(variables({**JOB, "LOGICAL_BACKUP_S3_SSE": "AES256", "WALG_S3_SSE_C": "k" * 32})).options
    assert options["server_side_encryption"] == "sse-c"
    with pytest.raises(ArchiveError, match="WALG_S3_SSE_C is not a key"):
        open_store(variables({**JOB, "WALG_S3_SSE_C": "too short"}))


def test_a_dump_without_a_destination_is_refused() -> None:
    with pytest.raises(ConfigurationError, match="LOGICAL_BACKUP_S3_BUCKET: is not set"):
        variables({"SCOPE": "acid-a"})
    with pytest.raises(ConfigurationError, match="LOGICAL_BACKUP_PROVIDER: is swift"):
        variables({**JOB, "LOGICAL_BACKUP_PROVIDER": "swift"})


@pytest.fixture
def storage() -> Iterator[Storage]:
    with google_storage() as storage:
        yield storage


@pytest.mark.system
def test_a_dump_that_fails_leaves_nothing(storage: Storage, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, script in (("pg_dumpall", "head -c 30000000 /dev/urandom\nexit 1"), ("psql", "echo postgres,1")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with pytest.raises(InstanceError, match="exited with status 1"):
        dump_files.whole("nowhere", open_store(storage.variables("path")), 1)
    assert storage.objects == {}
    assert storage.uploads == {}


def test_the_api_server_is_asked_again_until_a_proxy_has_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Proxy(BaseHTTPRequestHandler):
        has_started = False

        def do_GET(self) -> None:
            if Proxy.has_started:
                self.wfile.write(b'HTTP/1.0 200 OK\r\n\r\n{"items": []}')
            Proxy.has_started = True

    with TCPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        config = {
            "current-context": "job",
            "contexts": [{"name": "job", "context": {"cluster": "job", "user": "job"}}],
            "clusters": [{"name": "job", "cluster": {"server": f"http://127.0.0.1:{server.server_address[1]}"}}],
            "users": [{"name": "job", "user": {"token": "t"}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        monkeypatch.setattr("patroni.dcs.kubernetes.KUBE_CONFIG_DEFAULT_LOCATION", str(tmp_path / "config"))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        given = {"LOGICAL_BACKUP_CONNECT_RETRY_DELAY": "0"}
        try:
            assert pods({**SCOPE, **given, "CLUSTER_NAME_LABEL": "cluster-name", "POD_NAMESPACE": "team"}) == []
        finally:
            server.shutdown()
