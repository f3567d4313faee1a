"""``tuning: auto`` fits the smallest member, yields to the manifest, and takes only a reload."""

from __future__ import annotations

from dataclasses import replace
from itertools import product
from typing import Any

import pytest

from pgherd.client.views.configuration_table import Setting, with_tuning
from pgherd.client.views.untried import untried
from pgherd.desired.patroni.dynamic_configuration import configuration_patch
from pgherd.desired.patroni.server_parameters import RESTART_PARAMETERS, amount
from pgherd.desired.patroni.spilo_configuration import LOCAL_PARAMETERS
from pgherd.desired.patroni.tuned_parameters import tuned_values
from pgherd.desired.patroni.tuning import GB, MB, MemberSize, image_connections, tune
from pgherd.observe.trials import Change
from pgherd.plan.comparison.managed_keys import dropped_keys
from pgherd.plan.status.derive import derive_status, same
from pgherd_instance.config import defaults
from tests.pgherd.plan.claims import claim
from tests.pgherd.plan.resizing import ONE, ZERO, Resizing, sized
from tests.pgherd.plan.statuses import NOW, account
from tests.pgherd.plan.wal_volumes import run_until, running
from tests.pgherd.plan.worlds import LEADER, REPLICA, context, lines, make_cluster, plan

PAIR = (LEADER, REPLICA)


def spec(memory: str = "4Gi", tuning: str | None = "auto", version: str = "18", **parameters: str) -> dict[str, Any]:
    server = {"version": version, "tuning": tuning, "parameters": parameters}
    return {"postgresql": server, "volume": {"size": "10Gi"}, **sized("2", memory)}


def values(written: dict[str, Any], members: Any = PAIR, **around: Any) -> dict[str, str]:
    return tuned_values(make_cluster(members, spec=written, **around).context)


def test_the_rules_stay_as_released() -> None:
    assert values(spec()) == {
        "effective_cache_size": "3GB",
        "work_mem": "8MB",
        "maintenance_work_mem": "256MB",
        "autovacuum_work_mem": "102MB",
        "max_parallel_workers_per_gather": "1",
        "max_parallel_maintenance_workers": "1",
        "max_wal_size": "2GB",
        "wal_compression": "lz4",
    }
    assert not values(spec()).keys() & {*RESTART_PARAMETERS, *LOCAL_PARAMETERS}
    assert values(spec(tuning=None)) == values(spec(tuning="none")) == {}


def test_all_sessions_and_workers_fit_at_once() -> None:
    for memory, volume in product((GB, 4 * GB, 64 * GB, 2048 * GB), (GB, 10 * GB, 9000 * GB)):
        member = MemberSize(major=18, memory=memory, cores=4, volume=volume)
        found = {one.name: amount(one.name, one.value) for one in tune(member)}
        connections = defaults.max_connections(memory // MB)
        assert image_connections(memory) == connections
        used = connections * found["work_mem"] + 5 * found["autovacuum_work_mem"] + found["maintenance_work_mem"]
        assert used + memory / 5 + defaults.HELPERS_MB * MB < memory
        assert 2 * found["max_wal_size"] + 128 * MB < volume


def test_the_manifest_wins_and_feeds_the_other_rules() -> None:
    assert "work_mem" not in values(spec(Work_Mem="1MB"))
    assert values(spec(max_connections="32", shared_buffers="1GB"))["work_mem"] == "32MB"


@pytest.mark.parametrize("text", ["0", "-1", "0.5", "1e999", "many"])
def test_an_unusable_count_is_not_divided_by(text: str) -> None:
    assert values(spec(max_connections=text, autovacuum_max_workers=text)) == values(spec())


@pytest.mark.parametrize(("before", "after"), [(None, "auto"), ("auto", None)])
def test_turning_it_on_or_off_restarts_nothing(before: str | None, after: str | None) -> None:
    change = {"was": spec(tuning=before), "spec": spec(tuning=after)}
    assert lines(plan(PAIR, **change), "resize", "restarts", "rolling update") == []
    cluster = make_cluster(PAIR, **change)
    dropped = dropped_keys(cluster.observed, cluster.context)
    sent = configuration_patch(cluster.context, cluster.observed.patroni.dynamic, dropped)["postgresql"]["parameters"]
    assert (sent["work_mem"], sent["wal_compression"]) == (("8MB", "lz4") if after else (None, "on"))


def test_memory_grows_after_the_last_member_and_shrinks_before_the_first() -> None:
    def derived() -> str:
        return tuned_values(resizing.world.cluster.context)["maintenance_work_mem"]

    resizing = Resizing(spec("4Gi")).want(spec("16Gi"))
    resizing.request()
    resizing.report(ZERO)
    assert derived() == "256MB"
    resizing.report(ONE)
    assert derived() == "1GB"
    resizing.want(spec("1Gi"))
    assert derived() == "64MB"


@pytest.mark.parametrize(("capacity", "expected"), [("5Gi", "1GB"), ("20Gi", "4GB"), ("8Ei", "4GB")])
def test_the_wal_follows_the_smallest_volume_in_use(capacity: str, expected: str) -> None:
    claims = [claim(f"pgdata-acid-demo-{number}", size) for number, size in enumerate(("20Gi", "40Gi", "1Gi"))]
    claims[0]["status"] = {"capacity": {"storage": capacity}}
    assert values(spec(), extra=claims)["max_wal_size"] == expected


@pytest.mark.parametrize(("size", "moving", "moved"), [("32Gi", "2GB", "8GB"), ("1Gi", "256MB", "256MB")])
def test_the_wal_fits_both_volumes_while_it_moves(size: str, moving: str, moved: str) -> None:
    life = running(2, **spec())
    life.change(walVolume={"size": size})
    for stage, expected in (("prepare", moving), ("use", moved)):
        run_until(life, stage, stage)
        assert tuned_values(life.world.cluster.context)["max_wal_size"] == expected


def test_lz4_reaches_only_servers_that_have_it() -> None:
    assert "wal_compression" not in values(spec(version="18"), was=spec(version="14"))
    cluster = make_cluster(PAIR, spec=spec(), was=spec(tuning=None))
    assert Change.of(cluster.observed, cluster.context).parameters == {"wal_compression": "lz4"}
    refusal = replace(cluster.observed.trials, parameters={"wal_compression": "invalid value"})
    assert "wal_compression" not in tuned_values(context(replace(cluster.observed, trials=refusal), cluster.config))


def status(written: dict[str, Any], previous: Any = "Running") -> dict[str, Any]:
    facts = account(PAIR, previous, spec=written)
    return derive_status(replace(facts, context=make_cluster(PAIR, spec=written).context), NOW)


def test_the_status_and_the_console_give_the_reasons() -> None:
    tuned = status(spec())
    assert same(status(spec(), tuned), tuned)
    assert status(spec(tuning=None), tuned)["tuning"] == []
    assert "tuning" not in status(spec(tuning=None))
    found = [("2GB", "image"), ("1GB", "image"), ("2GB", "ALTER SYSTEM")]
    shown = with_tuning((Setting("max_wal_size", *one, "reload", False) for one in found), tuned["tuning"])
    assert [one.origin for one in shown] == ["tuning: a fifth of the volume of 10 GB", "image", "ALTER SYSTEM"]


def test_a_preview_names_memory_that_the_change_overcommits() -> None:
    def warnings(was: dict[str, Any], written: dict[str, Any]) -> list[str]:
        cluster = make_cluster(PAIR, was=was, spec=written)
        return list(untried(cluster.observed, cluster.context))

    modest, large = spec("16Gi", None), spec("16Gi", None, work_mem="32MB")
    assert warnings(modest, large) == [
        "spec.postgresql.parameters.work_mem under load: "
        "546 connections may use 32 MB each, which exceeds the memory limit of 16 GB"
    ]
    assert warnings(large, large) == warnings(large, modest) == warnings(modest, spec("512Mi")) == []
