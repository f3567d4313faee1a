"""The backups of an earlier major version expire, and are deleted only with the user's consent."""

from __future__ import annotations

import shutil
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from pgarchive import holds
from pgarchive.__main__ import main
from pgarchive.archive import list_contents, open_archive
from pgarchive.backup.backup import Policy, back_up
from pgarchive.expiry import retention
from pgarchive.expiry.earlier_versions import CONSENT
from pgarchive.ownership import record
from pgherd_instance.jobs.backup.base_backups import expire_earlier_versions
from tests.pgarchive.databases import source
from tests.pgarchive.stored_upgrade import UPGRADED, store_rolled_back_upgrade
from tests.pgarchive.timelines import contents, full_backup, time_of

CURRENT = contents([full_backup(50), full_backup(100)], range(50, 102))


def test_they_expire_when_the_running_version_fulfills_the_policy() -> None:
    pinned, other = full_backup(1, permanent=True), full_backup(5)
    earlier, policy, now = contents([pinned, other], range(9)), retention.Policy(2, timedelta(days=2)), time_of(999)
    assert retention.expire_earlier(earlier, CURRENT, policy, now).backups == (other.name,)
    for case in (
        (earlier, CURRENT, replace(policy, backups=3)),
        (earlier, CURRENT, replace(policy, window=timedelta(days=3))),
        (earlier, replace(CURRENT, doubts={CURRENT.backups[0].name: "failed its proof"}), policy),
        (contents([other], range(90)), CURRENT, policy),
    ):
        assert retention.expire_earlier(*case, now) == retention.Deletion()


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_member_deletes_them_only_with_consent(tmp_path: Path, is_shared: bool) -> None:
    store_rolled_back_upgrade(tmp_path / "wal", UPGRADED)
    old, new = ({"WALG_FILE_PREFIX": f"{tmp_path}/wal/{major}"} for major in (17, 18))
    earlier, agreed = open_archive(old), {CONSENT: "true"}
    partial = f"wal_005/{65537:08X}{1:016X}.partial.lz4"
    earlier.store.write(partial, [b""])
    before = list_contents(earlier)
    assert "PostgreSQL 17 stay until you set" in expire_earlier_versions(new, CURRENT, 2)
    with holds.holding(earlier.store, before, before.backups):
        assert "no restore reads them" in expire_earlier_versions(new | agreed, CURRENT, 2)
    assert list_contents(earlier).backups
    if is_shared:
        record.claim(earlier.stores[-1], record.Cluster("prod", "acid-shop"))
        record.join(earlier.stores[-1], record.Cluster("test", "acid-shop"))
    for variables in (old, new):
        assert not expire_earlier_versions(variables | agreed, CURRENT, 2)
    assert bool(list_contents(earlier).backups) == bool(list_contents(earlier).segments) == is_shared
    assert bool(earlier.store.stat(partial)) == is_shared
    assert list_contents(open_archive(new)).backups


@pytest.mark.system
def test_the_command_deletes_them_only_with_both_flags(monkeypatch: pytest.MonkeyPatch) -> None:
    with source(17) as made:
        database, root = made.database, made.root.parent / "wal"
        root.mkdir()
        with database.running(**made.archiving):
            back_up(made.archive, database.data, database.conninfo, Policy(increments=0))
            shutil.copytree(made.root, root / "16", ignore=shutil.ignore_patterns("*.tmp"))
            for _ in range(2):
                back_up(made.archive, database.data, database.conninfo, Policy(increments=0))
        monkeypatch.setenv("WALG_FILE_PREFIX", str(made.root.rename(root / "17")))
        for flags in (["--confirm"], ["--earlier-versions"], ["--earlier-versions", "--confirm"]):
            assert main(["delete", "--keep", "2", "--days", "0", *flags]) == 0
            assert any(root.glob("16/basebackups_005/*")) == (len(flags) < 2)
        assert main(["verify", "--all"]) == 0
