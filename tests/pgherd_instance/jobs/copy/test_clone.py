"""Clones of older data: from the archive, which the real WAL-G wrote, and from a running server."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

import pytest
import yaml

from localkube.node.packages import MAJORS
from pgarchive.ownership import record
from pgarchive.store import open_store
from pgherd_instance.config import wal_environment
from pgherd_instance.config.archive_settings import FROM_ARCHIVE
from pgherd_instance.config.environment import parse
from pgherd_instance.jobs.copy.clone import from_archive, latest_namesake, refuse_other_namespace
from pgherd_instance.jobs.restore import restore_in_place
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system.errors import ConfigurationError, InstanceError
from pgherd_instance.system.supervision import PATRONI_YML
from tests.pgherd_instance.environments import common
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.support.servers.postgresql_server import binaries
from tests.support.stores.object_stores import Servers
from tests.support.stores.scripted_store import NO_BACKEND, RESET, SLOW_DOWN, Fault, scripted_store

WALG = Path(__file__).parents[3] / "pgarchive" / "walg" / "lz4-chain-pg17"


@pytest.fixture
def options(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return options for a pod with only PostgreSQL 18. The archive is under ``…/wal/17``, as after an upgrade."""
    patroni = tmp_path / "patroni.yml"
    superuser = {"username": "postgres", "password": "secret"}
    postgresql = {
        "bin_dir": f"{tmp_path}/postgresql/18/bin",
        "data_dir": f"{tmp_path}/data",
        "authentication": {"superuser": superuser},
    }
    patroni.write_text(yaml.safe_dump({"postgresql": postgresql}))
    monkeypatch.setenv(PATRONI_YML, str(patroni))
    for major in range(10, 19):
        (tmp_path / f"wal/{major}").mkdir(parents=True)
    (tmp_path / "wal/17").rmdir()
    (tmp_path / "wal/17").symlink_to(WALG)
    environment = tmp_path / "env"
    environment.mkdir()
    (environment / "WALG_FILE_PREFIX").write_text(f"{tmp_path}/wal/")
    return [f"--datadir={tmp_path}/data", f"--environment={environment}"]


@pytest.mark.parametrize(
    ("time", "message"),
    [
        ("2026-12-17T07:25:22+00:00", r'this pod lacks PostgreSQL 17, which the source runs\. Set it to "17" for the'),
        ("2026-12-17T07:25:22", "is not a timestamp with a time zone"),
        (
            "2026-12-17T07:00:00Z",
            r"no backup was finished before .*; the nearest possible target is 2026-12-17T07:25:20",
        ),
    ],
)
def test_an_impossible_clone_is_refused(options: list[str], tmp_path: Path, time: str, message: str) -> None:
    with pytest.raises(InstanceError, match=message):
        from_archive([*options, f"--recovery-target-time={time}"])
    assert not (tmp_path / "data").exists()


@pytest.fixture
def rolled_back(options: list[str], tmp_path: Path) -> None:
    """The archive of 17 stands for the upgrade that was rolled back, and its copy for the version that runs again."""
    patroni = tmp_path / "patroni.yml"
    patroni.write_text(patroni.read_text().replace("postgresql/18", "postgresql/16"))
    (tmp_path / "postgresql/17").mkdir(parents=True)
    (tmp_path / "wal/16").rmdir()
    (tmp_path / "wal/16").symlink_to(WALG)


@pytest.mark.usefixtures("rolled_back")
def test_a_time_before_a_rollback_needs_the_newer_version(options: list[str]) -> None:
    with pytest.raises(InstanceError, match=r'is 16, but the source ran PostgreSQL 17 at .*\. Set it to "17"'):
        from_archive([*options, "--recovery-target-time=2026-12-17T07:25:22+00:00", "--dry-run"])


@pytest.mark.usefixtures("rolled_back")
def test_a_timeline_is_searched_only_in_versions_that_the_pod_can_use(options: list[str], tmp_path: Path) -> None:
    (tmp_path / "wal/16").unlink()
    with pytest.raises(InstanceError, match="the archive has no backup"):
        from_archive([*options, "--recovery-target-timeline=1", "--dry-run"])


@pytest.mark.usefixtures("rolled_back")
def test_a_time_before_a_rollback_is_not_restored_in_place(tmp_path: Path) -> None:
    """The pod must refuse it, because a PostgresOperation may be written by hand."""
    (tmp_path / "env/WALG_FILE_PREFIX").write_text(f"{tmp_path}/wal/16")
    patroni = yaml.safe_load((tmp_path / "patroni.yml").read_text())
    patroni["postgresql"][FROM_ARCHIVE] = {"environment": f"{tmp_path}/env"}
    (tmp_path / "patroni.yml").write_text(yaml.safe_dump(patroni))
    layout, time = InstanceLayout.configured(patroni), "2026-12-17T07:25:22+00:00"
    with pytest.raises(InstanceError, match=r"ran PostgreSQL 17, which was rolled back\. To fix: restore into a new"):
        restore_in_place.check(layout, time)
    (tmp_path / "env/WALG_FILE_PREFIX").write_text(f"{tmp_path}/wal/17")
    (tmp_path / "patroni.yml").write_text(yaml.safe_dump(patroni).replace("postgresql/16", "postgresql/17"))
    assert "reach that time" in restore_in_place.check(layout, time).description


def installed(pod: Pod, majors: Iterable[int]) -> None:
    for major in majors:
        (pod.root / f"usr/lib/postgresql/{major}").symlink_to(binaries(major))


@pytest.fixture
def bad_store() -> Iterator[Mapping[str, str]]:
    """Return the variables of a clone's source archive, in a store that fails the first attempt of each request."""
    with Servers() as servers:
        variables = servers.variables("s3", "source")
        store = open_store(variables)
        for file in filter(Path.is_file, WALG.rglob("*")):
            store.write(str(file.relative_to(WALG)), [file.read_bytes()])
        with scripted_store(variables["AWS_ENDPOINT"]) as proxy:
            proxy.fail_each_once(SLOW_DOWN, NO_BACKEND, RESET, Fault(cut=1000))
            yield {f"CLONE_{name}": value for name, value in proxy.in_front_of(variables).items()}
            assert len(proxy.calls) > 50


@pytest.mark.cluster
def test_an_archive_of_17_becomes_a_cluster_of_18(pods: Pods, bad_store: Mapping[str, str]) -> None:
    clone = pods.make("later-0", 18, CLONE_METHOD="CLONE_WITH_WALG", CLONE_SCOPE="x", **bad_store)
    installed(clone, [17])
    clone.start()
    wait("the clone leads", clone.is_primary, clone)
    assert clone.log().count("clone: restoring base_") == 1, clone.log()
    assert clone.sql("SHOW server_version_num").startswith("18")
    assert clone.sql("SELECT id FROM event ORDER BY id").split() == ["99", "100", "200"]
    wait("its statistics are there", lambda: is_finished(clone), clone)
    assert not clone.data.with_name("data_copy").exists()


def is_finished(pod: Pod) -> bool:
    return bool(json.loads((pod.data.with_name("upgrade") / "journal.json").read_text())["phase"] == "done")


@pytest.mark.long
@pytest.mark.cluster
def test_a_running_server_becomes_a_cluster_of_18(pods: Pods) -> None:
    """The clone has the source's rows and its own password."""
    source = pods.make("source-0", min(MAJORS))
    source.start()
    wait("the source leads", source.is_primary, source)
    source.sql("CREATE TABLE kept AS SELECT generate_series(1, 1000) AS number")
    user, password = (source.variables[name] for name in ("PGUSER_STANDBY", "PGPASSWORD_STANDBY"))
    layout = {"CLONE_HOST": source.address, "CLONE_USER": user, "CLONE_PASSWORD": password}
    clone = pods.make("copy-0", 18, CLONE_METHOD="CLONE_WITH_BASEBACKUP", CLONE_SCOPE="source", **layout)
    installed(clone, [min(MAJORS)])
    clone.start()
    wait("the clone leads", clone.is_primary, source, clone)
    assert clone.sql("SHOW server_version_num", "SELECT count(*) FROM kept").endswith("\n1000")
    wait("its statistics are there", lambda: is_finished(clone), clone)


@pytest.mark.long
@pytest.mark.cluster
def test_a_pod_dies_while_it_copies_the_first_data(pods: Pods) -> None:
    """A clone, and a standby cluster with its replica: each starts over after a restart."""
    source = pods.make("origin-0", 18)
    source.start()
    wait("the source leads", source.is_primary, source)
    source.sql("CREATE TABLE kept AS SELECT g, repeat('x', 1000) AS t FROM generate_series(1, 100000) AS g")
    user, password = (source.variables[name] for name in ("PGUSER_STANDBY", "PGPASSWORD_STANDBY"))
    layout = {"CLONE_HOST": source.address, "CLONE_USER": user, "CLONE_PASSWORD": password}
    clone = pods.make("twice-0", 18, CLONE_METHOD="CLONE_WITH_BASEBACKUP", CLONE_SCOPE="origin", **layout)
    standbys = [pods.make(f"faraway-{number}", 18, STANDBY_HOST=source.address) for number in (0, 1)]
    for pod in (clone, *standbys):
        pod.start()
        wait(f"{pod.name} copies", (pod.data.with_name("data_copy") / "base").exists, pod)
        pod.end()
        pod.start()
        wait(f"{pod.name} runs", lambda pod=pod: pod.is_primary() or pod.is_streaming(), source, pod)
        assert pod.sql("SELECT count(*) FROM kept") == "100000"


def test_a_clone_of_another_namespace_needs_the_path(tmp_path: Path) -> None:
    place = tmp_path / "spilo/acid-shop/wal"
    place.mkdir(parents=True)
    by_name = {"CLONE_SCOPE": "acid-shop", "CLONE_WAL_S3_BUCKET": "on-this-machine", "PGHERD_BUCKETS": str(tmp_path)}

    def clone(namespace: str, **more: str) -> None:
        environment = parse({**common("acid-copy", namespace, "10.0.0.1", "18"), **by_name, **more})
        refuse_other_namespace(wal_environment.variables(environment, wal_environment.CLONE, "18"))

    clone("staging")
    record.claim(open_store({"WALG_FILE_PREFIX": str(place)}), record.Cluster("prod", "acid-shop"))
    with pytest.raises(ConfigurationError, match=f"prod/acid-shop.*CLONE_WALG_FILE_PREFIX in spec.env to {place}"):
        clone("staging")
    clone("staging", CLONE_WALG_FILE_PREFIX=str(place))
    clone("prod")


def test_the_latest_data_of_another_namespace_needs_the_uid(tmp_path: Path) -> None:
    uid = "0b1c2d3e-0000-4000-8000-000000000001"
    place = tmp_path / f"spilo/acid-shop/{uid}/wal"
    place.mkdir(parents=True)
    record.claim(open_store({"WALG_FILE_PREFIX": str(place)}), record.Cluster("prod", "acid-shop"))
    by_name = {"CLONE_SCOPE": "acid-shop", "CLONE_WAL_S3_BUCKET": "on-this-machine", "PGHERD_BUCKETS": str(tmp_path)}

    def source(**more: str) -> str:
        environment = parse({**common("acid-copy", "staging", "10.0.0.1", "18"), **by_name, **more})
        variables = record.without_version(wal_environment.variables(environment, wal_environment.CLONE, "18"))
        return latest_namesake(variables)["WALG_FILE_PREFIX"]

    with pytest.raises(InstanceError, match=r"another namespace than staging\. To fix: set spec\.clone\.uid") as raised:
        source()
    assert uid not in str(raised.value)
    assert source(CLONE_WAL_BUCKET_SCOPE_SUFFIX=f"/{uid}") == f"{place}/"
