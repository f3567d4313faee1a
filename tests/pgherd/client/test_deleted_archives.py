"""Which archive of a deleted cluster a command means, what its restore declares, and who still needs it."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from pgarchive.commands.backups import describe
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.client.recovery.archive_deletion import users_of
from pgherd.client.recovery.archive_pod import minimal_manifest
from pgherd.client.recovery.deleted import DeletedArchive, described, purpose_of, select, without_cluster
from pgherd.client.recovery.retired import restore_of
from pgherd.errors import PgherdError
from tests.pgarchive.timelines import full_backup

A, B = "aaaaaaaa-0000-0000-0000-000000000000", "bbbbbbbb-0000-0000-0000-000000000000"
PATH = f"s3://all/spilo/acid-shop/{A}/wal"
LATEST, EARLIER = "to restore the latest data", "to restore this earlier data, not the latest"
EXISTS, ANOTHER = "a cluster with this name exists", "another archive may have later data"


def stored(uid: str, until: int = 2, *, owner: str = "prod", backup: int = 1, **spec: Any) -> Any:
    start, end = (datetime(2026, 3, 2, hour, tzinfo=UTC).isoformat() for hour in (0, until))
    backups = [describe(replace(full_backup(backup), catalog_size=spec.pop("data_size", 0)))]
    version = {"uid": uid, "backups": backups, "windows": [{"start": start, "end": end}]}
    return {
        "name": "acid-shop",
        "uid": uid,
        "location": {"variable": "WALG_S3_PREFIX", "prefix": PATH.replace(A, uid), "fixed": False},
        "owner": {"namespace": owner, "name": "acid-shop"} if owner else None,
        "description": {"manifest": minimal_manifest("prod", "acid-shop", spec), "withheld": []},
        "versions": [version] if until else [],
        "problem": "",
    }


def existing(**namespaces: str) -> list[dict[str, str]]:
    return [{"uid": uid, "namespace": namespace, "name": "acid-shop"} for uid, namespace in namespaces.items()]


def test_only_archives_without_a_cluster_are_listed() -> None:
    archives = [stored("a"), stored("b", owner=""), stored("c"), stored("d", owner=""), stored("")]
    found = without_cluster(archives, "prod", existing(b="staging", c="prod"))
    assert [(one.uid, one.owner, one.is_name_in_use) for one in found] == [
        ("a", "deleted", True),
        ("d", "unknown", True),
    ]


@pytest.mark.parametrize(
    ("archives", "clusters", "expected"),
    [
        ([stored("a", 2), stored("b", 1)], {}, [LATEST, EARLIER]),
        ([stored("a", 2)], {"b": "staging"}, [LATEST]),
        ([stored("a", 2)], {"b": "prod"}, [EXISTS]),
        ([stored("a", 2), stored("b", 3, owner="")], {}, [ANOTHER, "only if you know"]),
        ([stored("a", 1, backup=2), stored("b", 2)], {}, [EARLIER, ANOTHER]),
        ([stored("a", 1), stored("b", 0)], {}, [ANOTHER, EARLIER]),
    ],
    ids=["deleted", "other namespace", "name in use", "unknown owner", "older backup with later WAL", "no backup"],
)
def test_an_archive_is_the_latest_only_if_no_other_place_may_have_later_data(
    archives: list[Any], clusters: dict[str, str], expected: list[str]
) -> None:
    found = without_cluster(archives, "prod", existing(**clusters))
    for one, beginning in zip(found, expected, strict=True):
        assert purpose_of(one, found).startswith(beginning)


@pytest.mark.parametrize(
    ("archives", "uid", "refusal"),
    [
        ([], "", "no archive of a deleted cluster prod/acid-shop was found. To search all namespaces"),
        ([stored(A)], B, f"with the uid {B} was found"),
        ([stored(A)], "a", "too short"),
        ([stored(A), stored("")], "", f"several archives: {A}, none"),
        ([stored(A, owner="")], "", f"if it is yours, pass --uid {A}"),
    ],
)
def test_no_archive_is_guessed(archives: list[Any], uid: str, refusal: str) -> None:
    with pytest.raises(PgherdError, match=refusal):
        select(list(map(described, archives)), "prod/acid-shop", uid)


def test_the_beginning_of_a_uid_selects_an_archive() -> None:
    archives = [described(stored(uid)) for uid in (A, B, "")]
    assert [select(archives, "prod/acid-shop", uid).uid for uid in (B[:8], A, "none")] == [B, A, ""]


@pytest.mark.parametrize(
    ("manifest", "problem"),
    [
        ("text", "is damaged"),
        ({"kind": "Pod"}, "cannot be used"),
        (minimal_manifest("kube-system", "acid-shop", {}), "is that of kube-system/acid-shop"),
    ],
)
def test_a_wrong_manifest_is_not_applied(manifest: Any, problem: str) -> None:
    archive = described({**stored(A), "description": {"manifest": manifest, "withheld": []}})
    planned = restore_of(archive, "prod", "latest", "acid-shop")
    assert problem in planned.warnings[0]
    assert parse_postgresql(planned.manifest).key == "prod/acid-shop"


def test_only_the_same_name_gets_the_whole_manifest() -> None:
    own = {"numberOfInstances": 3, "enableConnectionPooler": True, "users": {"app": []}}
    archive = described(stored(A, **own, hibernated=True, backup=1))
    archive.manifest["spec"]["backup"] = {"recover": True, "retain": 9}
    same, other = (restore_of(archive, "prod", "latest", name) for name in ("acid-shop", "acid-then"))
    assert same.manifest["spec"].items() >= {**own, "backup": {"retain": 9}}.items()
    assert "hibernated" not in same.manifest["spec"]
    assert "pgherd set acid-shop backup.recover=true" in same.warnings[0]
    assert [other.manifest["spec"].get(key) for key in own] == [1, None, {"app": []}]
    clone = {"cluster": "acid-shop", "uid": A, "timestamp": "latest", "s3_wal_path": PATH}
    assert same.manifest["spec"]["clone"] == other.manifest["spec"]["clone"] == clone


def test_a_volume_that_has_grown_is_restored_large_enough() -> None:
    archive = described(stored(A, data_size=20 << 30, volume={"size": "1Gi", "maxSize": "25Gi"}))
    assert restore_of(archive, "prod", "latest", "acid-shop").manifest["spec"]["volume"] == {
        "size": "30Gi",
        "maxSize": "30Gi",
    }


def cluster(name: str = "acid-other", uid: str = B, backed_up: str = "False", **spec: Any) -> dict[str, Any]:
    status = {"conditions": [{"type": "BackedUp", "status": backed_up}]}
    return {"metadata": {"namespace": "prod", "name": name, "uid": uid}, "spec": spec, "status": status}


CLONE = {"cluster": "acid-shop", "timestamp": "latest"}


@pytest.mark.parametrize(
    ("user", "use"),
    [
        (cluster("acid-shop", A, "True"), "it belongs to"),
        (cluster(backed_up="True", standby={"s3_wal_path": f"{PATH}/17"}), "follows it"),
        (cluster(backed_up="True", env=[{"name": "WALG_S3_PREFIX", "value": PATH}]), "writes to it"),
        (cluster(clone={**CLONE, "uid": A}), "no backup of its own"),
        (cluster(clone=CLONE, backed_up="Unknown"), "no backup of its own"),
        (cluster(env=[{"name": "CLONE_WALG_S3_PREFIX", "value": PATH}]), "no backup of its own"),
        (cluster("acid-shop"), "no backup of its own"),
        (cluster("acid-shop", backed_up="True", clone={**CLONE, "uid": A}), ""),
        (cluster(clone={**CLONE, "uid": B}), ""),
        (cluster(), ""),
    ],
)
def test_who_needs_an_archive(user: dict[str, Any], use: str) -> None:
    archive: DeletedArchive = described(stored(A))
    assert [use in text for text in users_of(archive, [user])] == ([True] if use else [])
