"""Today's clones restore archives that the earlier versions wrote, each time with the rows of that time."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import pytest

from pgarchive.archive import backups, open_archive
from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY
from tests.pgherd_instance.jobs.restore.restores import name_data, restore_to
from tests.pgherd_instance.jobs.upgrade.upgrades import SOURCE, TARGET, archives, cluster, follows, report, upgrade
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.support.host.releases import RELEASES, unpack
from tests.support.servers.postgresql_server import binaries

pytestmark = [pytest.mark.cluster, pytest.mark.long]

IDENTIFIER = "SELECT system_identifier FROM pg_control_system()"
WORDS = "SELECT string_agg(word, ' ' ORDER BY id) FROM diary"


def released_cluster(pods: Pods, commit: str, scope: str, members: int, major: int) -> tuple[list[Pod], dict[str, str]]:
    """Return members that run the commit, or this checkout for '', and the variables of their archive."""
    bucket, paths = pods.archive(scope), [str(unpack(commit, pods.folder / scope))] if commit else []
    path = ":".join(filter(None, (*paths, pods.sandbox.pythonpath)))
    made = cluster(pods, scope, members, major, SOURCE if major == TARGET else TARGET, PYTHONPATH=path, **bucket)
    made[0].sql("CREATE TABLE diary (id serial, word text)")
    return made, bucket


def directory(pod: Pod) -> Path:
    return Path(pod.variables[BUCKETS_DIRECTORY], "spilo", pod.variables["SCOPE"], "wal")


def write(primary: Pod, word: str) -> str:
    """Write a word once the data has a backup. Return an archived time between that word and the next one."""
    identifier = int(primary.sql(IDENTIFIER))

    def has_backup() -> bool:
        stored = (backups(open_archive({"WALG_FILE_PREFIX": str(one)})) for one in directory(primary).glob("[0-9]*"))
        return any(backup.system_identifier == identifier for found in stored for backup in found)

    wait("the data has a backup", has_backup, primary)
    primary.sql(f"INSERT INTO diary (word) VALUES ('{word}')")
    time = primary.sql("SELECT to_json(clock_timestamp())").strip('"')
    primary.sql(f"INSERT INTO diary (word) VALUES ('after-{word}')")
    archives(primary)
    return time


def primary_with(made: list[Pod], is_expected: bool, identifier: str) -> Pod:
    """Wait for a primary that has this identifier, or any other one."""

    def find() -> Pod | None:
        return next((p for p in made if p.is_primary() and (p.sql(IDENTIFIER) == identifier) == is_expected), None)

    primary: Pod = wait("the other data serves", find, *made)
    return primary


def assert_clones(pods: Pods, made: list[Pod], bucket: Mapping[str, str], expected: Mapping[str, str]) -> None:
    """Stop the cluster, and clone it at each time."""
    for pod in made:
        pod.end()
    scope = made[0].variables["SCOPE"]
    source = {"CLONE_METHOD": "CLONE_WITH_WALG", "CLONE_SCOPE": scope, "CLONE_WAL_S3_BUCKET": bucket["WAL_S3_BUCKET"]}
    for number, (time, words) in enumerate(expected.items()):
        clone = pods.make(f"{scope}{number}-0", TARGET, CLONE_TARGET_TIME=time, **source, **bucket)
        (clone.root / f"usr/lib/postgresql/{SOURCE}").symlink_to(binaries(SOURCE))
        clone.start()
        wait("the clone leads", clone.is_primary, clone)
        assert clone.sql(WORDS) == words
        own = wait("it records its start", lambda clone=clone: list(directory(clone).glob("switches/*")), clone)
        assert len(own) == 1, "a clone does not record its source's switches"
        clone.end()


@pytest.mark.parametrize("commit", RELEASES)
def test_a_plain_archive(pods: Pods, commit: str) -> None:
    made, bucket = released_cluster(pods, commit, f"plain{commit}", 1, TARGET)
    time = write(made[0], "one")
    assert any(directory(made[0]).rglob("switches")) == (commit not in RELEASES[:2])
    assert_clones(pods, made, bucket, {time: "one"})


def test_a_restore_that_a_release_rolled_back(pods: Pods) -> None:
    made, bucket = released_cluster(pods, "01e084f5", "undone", 1, TARGET)
    (pod,) = made
    before, original = write(pod, "before"), pod.sql(IDENTIFIER)
    restore_to(pod, before)
    inside = write(primary_with(made, False, original), "inside")
    wait("the restore is done", lambda: report(pods, pod)["phase"] == "done", pod)
    name_data(pods, "undone", original)
    later = write(primary_with(made, True, original), "later")
    wait("the release records the rollback", lambda: list(directory(pod).glob("*/absences/*")), pod)
    assert_clones(pods, made, bucket, {before: "before", inside: "before inside", later: "before after-before later"})


@pytest.mark.parametrize(
    ("commit", "record"), [("01e084f5", "*/absences/*"), ("", "switches/*")], ids=["release", "now"]
)
def test_an_upgrade_that_was_rolled_back(pods: Pods, commit: str, record: str) -> None:
    scope = "released" if commit else "current"
    made, bucket = released_cluster(pods, commit, scope, 2, SOURCE)
    first, keeper = made
    before, original = write(first, "before"), first.sql(IDENTIFIER)
    assert upgrade(first, 2) == ""
    inside = write(primary_with(made, False, original), "inside")
    wait("the keeper follows", lambda: follows(keeper, TARGET), *made)
    name_data(pods, scope, original)
    later = write(primary_with(made, True, original), "later")
    wait("the rollback is recorded", lambda: len(list(directory(first).glob(record))) >= (1 if commit else 3), keeper)
    kept = "before after-before"
    assert_clones(pods, made, bucket, {before: "before", inside: f"{kept} inside", later: f"{kept} later"})
