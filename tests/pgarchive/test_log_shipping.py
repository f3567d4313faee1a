"""Log shipping to a real S3 store: every record arrives once, under Spilo's keys, whatever fails in between."""

from __future__ import annotations

import gzip
import os
import secrets
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import boto3
import pytest

from pgarchive.store import open_store
from pgarchive.system import environment
from pgherd_instance.config.environment import parse
from pgherd_instance.jobs.log_shipping import report, settings
from pgherd_instance.jobs.log_shipping.main import next_run, ship
from pgherd_instance.jobs.log_shipping.spool import Spool
from pgherd_instance.jobs.log_shipping.upload import Uploader
from pgherd_instance.system import supervision
from tests.support.stores.object_stores import BUCKET, S3_KEYS
from tests.support.stores.scripted_store import LOST_ANSWER, SLOW_DOWN, ScriptedStore, method

MONDAY = datetime(2026, 3, 2, 12, 30, tzinfo=UTC)
DAY, WEEK = timedelta(days=1), timedelta(days=7)


@dataclass
class Member:
    """A member's volume and variables. ``prefix`` is the expected start of its cluster's keys."""

    directory: Path
    prefix: str

    @property
    def variables(self) -> dict[str, str]:
        return environment.read(self.directory)

    def log(self, when: datetime, text: str, *, rotated: bool = False, name: str = "postgresql-%u.csv") -> bytes:
        """Write a record as PostgreSQL does, which empties the file only at a rotation."""
        record = f'{when:%Y-%m-%d %H:%M:%S}.000 UTC,,,1,,"{text}"\n'.encode()
        file = Path(self.variables["PGLOG"]) / when.strftime(name)
        with file.open("wb" if rotated else "ab") as stream:
            stream.write(record)
        os.utime(file, (when.timestamp(), when.timestamp()))
        return record

    def spool(self) -> Spool:
        return Spool(Path(self.variables[settings.SPOOL]))

    def ship(self, now: datetime) -> list[str]:
        return list(ship(self.spool(), Uploader(self.variables, patience=0), self.variables, now))

    def stored(self) -> dict[str, bytes]:
        """Return key, without the prefix, → text."""
        store = open_store({**self.variables, "WALG_S3_PREFIX": f"s3://{BUCKET}/{self.prefix}"})
        return {one.name: gzip.decompress(b"".join(store.read(one.name))) for one in store.tree("")}


def member_in(root: Path, endpoint: str, uid: str = "", **more: str) -> Member:
    uid = uid or secrets.token_hex(8)
    given = {
        "SCOPE": "acid-demo",
        "HOSTNAME": "acid-demo-0",
        "POD_NAMESPACE": "team",
        "POD_IP": "127.0.0.1",
        "PGHERD_POD_ROOT": str(root),
        "LOG_S3_BUCKET": BUCKET,
        "LOG_S3_ENDPOINT": endpoint,
        **S3_KEYS,
        "LOG_BUCKET_SCOPE_PREFIX": "",
        "LOG_BUCKET_SCOPE_SUFFIX": f"/{uid}",
        **more,
    }
    parsed = parse(given)
    parsed.paths.log.mkdir(parents=True)
    (directory,) = settings.prepare(parsed).values()
    return Member(Path(directory), f"spilo/acid-demo/{uid}/log")


@pytest.fixture
def s3(scripted: tuple[ScriptedStore, Mapping[str, str]]) -> ScriptedStore:
    return scripted[0]


@pytest.fixture
def member(tmp_path: Path, s3: ScriptedStore) -> Member:
    return member_in(tmp_path, s3.address)


@pytest.mark.system
def test_a_finished_day_is_shipped_once(member: Member, s3: ScriptedStore) -> None:
    monday = member.log(MONDAY, "one\n2099-01-01 00:00:00.000 UTC,") + member.log(MONDAY, "two")
    assert (member.ship(MONDAY), s3.calls) == ([], [])
    member.log(MONDAY + DAY, "today")
    for _ in range(2):
        assert member.ship(MONDAY + DAY) == []
    assert member.stored() == {"acid-demo-0/2026-03-02.csv.gz": monday}
    assert sum(call.method == "PUT" for call in s3.calls) == 1
    assert not list(member.spool().directory.glob("*.gz"))


@pytest.mark.system
@pytest.mark.parametrize("rotated", [True, False], ids=["emptied", "appended to after a restart"])
def test_a_file_is_used_again_after_a_week(member: Member, rotated: bool) -> None:
    first = member.log(MONDAY, "first")
    member.ship(MONDAY + DAY)
    second = member.log(MONDAY + WEEK, "the second is longer", rotated=rotated)
    assert member.ship(MONDAY + WEEK) == member.ship(MONDAY + WEEK + DAY) == []
    assert member.stored() == {"acid-demo-0/2026-03-02.csv.gz": first, "acid-demo-0/2026-03-09.csv.gz": second}
    assert member.spool().ledger.loss == ""


@pytest.mark.system
def test_logs_survive_an_outage_of_more_than_a_week(member: Member, s3: ScriptedStore) -> None:
    expected = {}
    with s3.meeting(SLOW_DOWN):
        for when in (MONDAY + DAY * number for number in range(9)):
            expected[f"acid-demo-0/{when:%F}.csv.gz"] = member.log(when, "text", rotated=True)
            (failure,) = member.ship(when + DAY)
            assert failure.startswith("the logs since 2026-03-02 wait on the volume: ")
    assert member.ship(MONDAY + DAY * 9) == []
    assert member.stored() == expected


@pytest.mark.system
def test_an_upload_whose_answer_was_lost_is_not_repeated(member: Member, s3: ScriptedStore) -> None:
    text = member.log(MONDAY, "text")
    with s3.meeting(LOST_ANSWER, when=method("PUT")):
        assert member.ship(MONDAY + DAY)
    s3.calls.clear()
    assert member.ship(MONDAY + DAY) == []
    assert "PUT" not in {call.method for call in s3.calls}
    assert member.stored() == {"acid-demo-0/2026-03-02.csv.gz": text}


@pytest.mark.system
def test_a_crash_before_the_ledger_is_written_loses_nothing(member: Member) -> None:
    text, spool = member.log(MONDAY, "text"), member.spool()
    (due,) = spool.due(Path(member.variables["PGLOG"]), MONDAY + DAY, hourly=False)
    before = (spool.directory / "ledger.json").read_bytes()
    spool.add(due)
    (spool.directory / "ledger.json").write_bytes(before)
    assert member.ship(MONDAY + DAY) == []
    assert member.stored() == {"acid-demo-0/2026-03-02.csv.gz": text}
    assert not list(spool.directory.glob("*.gz"))


@pytest.mark.system
def test_earlier_objects_are_neither_repeated_nor_replaced(member: Member) -> None:
    """Spilo has shipped Monday. Tuesday's object is from the member's previous volume."""
    monday, tuesday = member.log(MONDAY, "same"), member.log(MONDAY + DAY, "afternoon")
    earlier = {"acid-demo-0/2026-03-02.csv.gz": monday, "acid-demo-0/2026-03-03.csv.gz": b"morning"}
    for name, text in earlier.items():
        open_store(member.variables).write(name, [gzip.compress(text, 9)])
    assert member.ship(MONDAY + 2 * DAY) == []
    assert member.stored() == {**earlier, "acid-demo-0/2026-03-03.2.csv.gz": tuesday}


@pytest.mark.system
def test_hours_dates_and_tags(tmp_path: Path, s3: ScriptedStore) -> None:
    more = {"LOG_SHIP_HOURLY": "True", "LOG_GROUP_BY_DATE": "yes", "LOG_S3_TAGS": "{'cluster': 'SCOPE'}"}
    member = member_in(tmp_path, s3.address, "", **more)
    text = member.log(MONDAY, "text", name="postgresql-%u-%H.csv")
    assert member.ship(MONDAY + timedelta(hours=1)) == []
    assert member.stored() == {"2026-03-02/acid-demo-0/2026-03-02-12.csv.gz": text}
    assert next_run(member.variables[settings.SCHEDULE], MONDAY) == (MONDAY.replace(hour=13, minute=1), "")
    client = boto3.client("s3", "us-east-1", None, False, None, s3.address, *S3_KEYS.values())
    key = f"{member.prefix}/2026-03-02/acid-demo-0/2026-03-02-12.csv.gz"
    assert client.get_object_tagging(Bucket=BUCKET, Key=key)["TagSet"] == [{"Key": "cluster", "Value": "acid-demo"}]


def test_a_rare_schedule_cannot_outlast_the_files() -> None:
    assert next_run("0 0 1 1 *", MONDAY) == (MONDAY + DAY, "")


@pytest.mark.system
def test_the_program_reports_losses_and_invalid_variables(tmp_path: Path, s3: ScriptedStore) -> None:
    member = member_in(tmp_path, s3.address, LOG_SHIP_SCHEDULE="nightly", LOG_S3_TAGS="[")
    now = datetime.now(UTC)
    lost = member.log(now - 2 * WEEK, "overwritten")
    member.ship(now - 2 * WEEK)
    text = member.log(now - WEEK, "text", rotated=True)
    command = [sys.executable, "-m", "pgherd_instance", "ship-logs", str(member.directory)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    problem = report.read(member.directory)["problem"]
    assert (done.returncode, problem in done.stderr) == (1, True)
    assert f"before {len(lost)} bytes were shipped" in problem
    assert "LOG_SHIP_SCHEDULE is 'nightly'" in problem
    assert "LOG_S3_TAGS is invalid" in problem
    assert member.stored() == {f"acid-demo-0/{now - WEEK:%F}.csv.gz": text}
    assert now.timestamp() < int(supervision.next_run_file(member.directory).read_text())


@pytest.mark.system
def test_a_pod_without_a_bucket_loads_nothing_of_this() -> None:
    modules = "sys, patroni.postgresql, pgherd_instance.supervise, pgherd_instance.patroni.features.archive"
    loaded = subprocess.check_output([sys.executable, "-c", f"import {modules}; print(*sys.modules)"], text=True)
    assert "log_shipping" not in loaded
