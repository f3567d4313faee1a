"""The archive that a new cluster continues."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest

from pgarchive.choose import Impossible, Target
from pgarchive.errors import Unavailable
from pgarchive.ownership import heartbeat, record
from pgarchive.store.directory import DirectoryStore
from pgarchive.succession.candidates import Namesake, Origin
from pgarchive.succession.latest import Continued
from pgarchive.succession.namesakes import Namesakes
from pgherd_instance.config.archive_settings import RECOVER
from pgherd_instance.jobs.copy.predecessor import Undecided, check, choose, warning, way_out
from pgherd_instance.system.volume import VolumeLayout

START = datetime(2030, 1, 1, tzinfo=UTC)


def archive(uid, first_day, last_day, beat=10, selection="", **replaces):
    since = None if first_day is None else START + timedelta(first_day)
    return Namesake(uid, START + timedelta(last_day), since, beat, Origin(replaces, selection))


FIRST, SECOND = archive("a", 0, 30), archive("b", 30, 31, a=10)
MISTAKE, RETURNED = archive("m", 30, 32), archive("a", 0, 30.5, beat=11)


@pytest.mark.parametrize(
    ("archives", "selection", "expected"),
    [
        pytest.param([], "", None, id="first start"),
        pytest.param([FIRST], "", "a", id="first disaster"),
        pytest.param([FIRST, SECOND], "", "b", id="second disaster"),
        pytest.param([archive("a", 0, 33), SECOND], "", "b", id="copied bucket"),
        pytest.param([FIRST, archive("b", 30, 38)], "", "b", id="expired origin"),
        pytest.param([FIRST, archive("own", 30, 31)], "", "own", id="own path"),
        pytest.param([FIRST, MISTAKE], "a@", "a", id="chosen"),
        pytest.param([FIRST], "a@noon", None, id="chosen time is left to the clone"),
        pytest.param([FIRST, archive("b", 30, 31, selection="a@noon", a=10)], "a@noon", "b", id="choice applies once"),
        pytest.param([FIRST, archive("b", 30, 38)], "a@noon", "b", id="choice of long ago"),
        pytest.param([FIRST], "gone@", "a", id="choice of a deleted archive"),
    ],
)
def test_the_latest_data_is_chosen(archives, selection, expected):
    chosen = choose(archives, "own", selection)
    assert (chosen and chosen.uid) == expected


@pytest.mark.parametrize(
    "archives",
    [
        pytest.param([FIRST, MISTAKE], id="empty cluster in between"),
        pytest.param([FIRST, archive("m", 90, 91)], id="empty cluster much later"),
        pytest.param([RETURNED, SECOND], id="old site returned"),
        pytest.param([archive("a", 0, 30, b=10), SECOND], id="each replaces the other"),
        pytest.param([archive("a", None, 30)], id="no owner"),
    ],
)
def test_an_unclear_choice_is_left_to_the_user(archives):
    with pytest.raises(Undecided, match=r"choose with spec\.clone"):
        choose(archives, "own")


@pytest.mark.parametrize(
    ("refusal", "advice"),
    [
        (Impossible("give that key in a variable such as PGARCHIVE_EARLIER_KEY_1"), "add that variable"),
        (Impossible("the archive lacks a WAL file", Target(time=START)), "choose that time"),
        (Impossible("the archive has no backup"), "the uid a and a time just before noon"),
    ],
)
def test_the_advice_fits_the_refusal(refusal, advice):
    assert advice in way_out(archive("b", 30, 31, selection="a@noon"), refusal)


def test_running_clusters_learn_of_each_other():
    assert not warning([FIRST, SECOND], "b")
    assert "archive a of another cluster" in warning([RETURNED, SECOND], "b")
    assert "archive b of a cluster that has replaced this one" in warning([RETURNED, SECOND], "a")


def used(bucket, number, namespace):
    root = bucket / f"spilo/shop/{UUID(int=number)}/wal"
    root.mkdir(parents=True)
    record.claim(DirectoryStore(root), record.Cluster(namespace, "shop"))
    heartbeat.send(DirectoryStore(root), None)
    return {"WALG_FILE_PREFIX": f"{root}/18", record.CLUSTER: f"{namespace}/shop"}


def test_a_deliberate_new_start_replaces_the_archives_of_its_namespace(tmp_path, monkeypatch):
    used(tmp_path, 1, "team")
    used(tmp_path, 2, "others")
    own, layout = used(tmp_path, 3, "team"), VolumeLayout(tmp_path / "data")
    check(own, layout.data)
    assert not layout.namesakes.exists(), "it may still be recovering that archive"
    layout.data.mkdir()
    (layout.data / "PG_VERSION").write_text("18")
    check(own, layout.data)
    assert f"has the archive {UUID(int=1)} of" in layout.namesakes.read_text()
    monkeypatch.setenv(RECOVER, "false")
    check(own, layout.data)
    assert not layout.namesakes.exists()
    assert choose(Namesakes(own).read("team"), "next").uid == str(UUID(int=3))


def test_no_warning_names_the_predecessor_of_the_predecessor(tmp_path):
    *_, own = chain = [used(tmp_path, number, "team") for number in (1, 2, 3)]
    for earlier, later in zip(Namesakes(own).read("team"), chain[1:], strict=False):
        Namesakes(later).succeed([earlier], Origin())
    layout = VolumeLayout(tmp_path / "data")
    layout.data.mkdir()
    (layout.data / "PG_VERSION").write_text("18")
    check(own, layout.data)
    assert not layout.namesakes.exists()


def test_an_unreadable_store_is_not_an_empty_one(tmp_path):
    with pytest.raises(Unavailable):
        Namesakes({"WALG_FILE_PREFIX": f"{tmp_path}/unmounted/spilo/shop/wal"}).read("team")


def test_the_later_timelines_of_a_returned_site_are_hidden(tmp_path_factory):
    old, new = (DirectoryStore(tmp_path_factory.mktemp("archive")) for _ in range(2))
    names = [f"wal_005/0000000{timeline}.history" for timeline in (2, 3, 4)]
    for name in names:
        old.write(name, [b"old"])
    new.write(names[1], [b"new"])
    joined = Continued(old, new, 3)
    assert [b"".join(joined.read(one.name)) for one in joined.tree("wal_005")] == [b"old", b"new"]
