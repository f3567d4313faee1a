"""The charts of Overview, and the forecast of the disk."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime

from pgdiagnosis.frames import Connections, State
from pgdiagnosis.report import Report, trends
from pgdiagnosis.series import Point, Space
from pgherd.client.views.figures import Trends
from pgherd.facts.reports.data_volume import DataVolume
from pgherd.ui.clock import Clock
from pgherd.ui.disk_chart import DAY, HOUR, disk
from pgherd.ui.overview_charts import drawn
from pgherd.ui.small_charts import UNKNOWN
from tests.pgdiagnosis.frames import quiet

CLOCK, GB = Clock(datetime.now(UTC), "UTC"), 2**30
CONNECTED = (Connections("webshop", "idle", 12),)
STATE = State(connection_limit=97, connections=CONNECTED, volume_size=10 * GB, volume_used=3 * GB, data_size=2 * GB)


def volume(hours: int, used: Callable[[int], float]) -> Trends:
    """A volume of 100 GB, with the gigabytes that are used at each hour."""
    space = tuple(Space(hour * HOUR, 100 * GB, int(used(hour) * GB), GB) for hour in range(hours + 1))
    return Trends("acid-a-0", Report(space=space))


def test_each_chart_has_the_latest_figure() -> None:
    frames = [quiet(end, state=STATE, counters={"transactions": 10 * end, "pool_waiting": 30}) for end in (10, 20, 30)]
    charts = drawn(Trends("acid-a-0", trends(frames, [])), CLOCK).charts
    assert [(chart.title, chart.value, chart.note, chart.top) for chart in charts] == [
        ("Load", "3.2", "busy or waiting, with pooler", "4"),
        ("Transactions", "30", "per second", "30"),
        ("Connections", "12", "of 97 allowed", "15"),
        ("Disk", "3 GB", "of 10 GB; no forecast yet", "10 GB"),
    ]
    assert charts[1].areas[0].edge == "M0.0 66.67L16.67 66.67L50.0 33.33L83.33 0.0L100.0 0.0"
    with_wal = Trends("acid-a-0", trends(frames, []), wal_volume=DataVolume(3000, 40))
    assert "WAL volume 40" in drawn(with_wal, CLOCK).charts[-1].note


def test_stored_frames_without_other_figures_have_only_the_load() -> None:
    series = tuple(Point(end, 10, {"cpu": 1}) for end in (10, 20))
    load, *others = drawn(Trends("acid-a-0", Report(20, state=STATE, series=series)), CLOCK).charts
    assert (load.value, [chart.value for chart in others[:2]]) == ("1", [UNKNOWN] * 2)
    assert "too few samples" in drawn(Trends("acid-a-0", Report()), CLOCK).problem


def test_steady_growth_predicts_when_the_volume_is_full() -> None:
    chart = disk(volume(48, lambda hour: 28 + hour / 4), CLOCK)
    assert (chart.note, chart.is_alarming) == ("of 100 GB; full in about 10 days", False)
    assert chart.forecast == "M66.67 60.0L100.0 54.0"
    assert disk(volume(48, lambda hour: 42 + hour), CLOCK).is_alarming


def test_neither_one_import_nor_a_short_observation_predicts_it() -> None:
    assert disk(volume(48, lambda hour: 10 + 50 * (hour > 44)), CLOCK).note == "of 100 GB; not growing"
    assert disk(volume(2, lambda hour: 10 + hour), CLOCK).note == "of 100 GB; grows 1 GB an hour"


def test_the_earlier_forecast_of_the_member_is_shown() -> None:
    calm = volume(48, lambda _: 50)
    chart = disk(Trends(calm.member, calm.report, full=datetime.fromtimestamp(2 * DAY + 5 * HOUR, UTC)), CLOCK)
    assert (chart.note, chart.is_alarming) == ("of 100 GB; full in about 5 h", True)


def test_a_shared_disk_shows_the_databases_and_no_forecast() -> None:
    chart = disk(Trends("acid-a-0", volume(48, lambda hour: 42 + hour).report, is_shared=True), CLOCK)
    assert (chart.value, chart.note, chart.forecast) == ("1 GB", "data; shared disk 90% full", "")
