"""Copies of a subscriber leave its slot on the publisher alone, and run no scheduled jobs."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from tests.pgherd_instance.api_server import ApiServer
from tests.pgherd_instance.jobs.upgrade.upgrades import report, upgrade
from tests.pgherd_instance.pods import DCS, INITDB, Pod, Pods, running, wait
from tests.support.host.tools import unavailable
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, binaries, running_server

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("subscriptions")]

MAJOR = 15
SUBSCRIPTION = "SELECT subenabled, subslotname FROM pg_subscription"
RECORD = [{"database": "shop", "name": "Orders", "slot": "orders"}]
REMOTE = """
SELECT (SELECT fdwhandler::regproc FROM pg_foreign_data_wrapper WHERE fdwname = 'postgres_fdw'),
    count(*) FILTER (WHERE probin IS NULL)
FROM pg_proc WHERE proname = 'dblink_exec'"""
JOBS = "SELECT current_setting('cron.launch_active_jobs', true), current_setting('pg_partman_bgw.dbname', true)"


@dataclass(frozen=True)
class Source:
    """A subscriber with an archive, which has a backup and covers ``moment``."""

    pods: Pods
    pod: Pod
    publisher: Server
    archive: dict[str, str]
    moment: str

    def publish(self, statement: str) -> object:
        with psycopg.connect(login(self.publisher), autocommit=True) as server:
            cursor = server.execute(statement.encode())
            return cursor.fetchall() if cursor.description else None

    def logins(self) -> int:
        """Count the connections of apply workers to the publisher."""
        return self.publisher.log.read_text().count("replication connection authorized")

    def clone(self, name: str, major: int = MAJOR, **variables: str) -> Pod:
        clone = self.pods.make(name, major, CLONE_SCOPE="subscriber", **variables)
        if major != MAJOR:
            (clone.root / f"usr/lib/postgresql/{MAJOR}").symlink_to(binaries(MAJOR))
        clone.start()
        wait("the clone leads", clone.is_primary, clone)
        return clone


def login(server: Server) -> str:
    password = SUPERUSER_PASSWORD.reveal()
    return make_conninfo(host=server.host, port=server.port, user="postgres", password=password, dbname="postgres")


def live(pod: Pod) -> dict[str, str]:
    """Return the variables of a clone that copies the running ``pod``."""
    user, password = (pod.variables[name] for name in ("PGUSER_STANDBY", "PGPASSWORD_STANDBY"))
    place = {"CLONE_HOST": pod.address, "CLONE_USER": user, "CLONE_PASSWORD": password}
    return {"CLONE_METHOD": "CLONE_WITH_BASEBACKUP", **place}


def in_shop(pod: Pod, *statements: str) -> str:
    return pod.sql(r"\connect shop", *statements)


def recorded(pod: Pod) -> object:
    return json.loads(pod.sql("SHOW pgherd.disabled_subscriptions"))


@pytest.fixture(scope="module")
def source(api: ApiServer) -> Iterator[Source]:
    with running_server(MAJOR, {"wal_level": "logical", "log_connections": "on"}) as publisher, running(api) as pods:
        archive = pods.archive("subscriber")
        pod = pods.make("subscriber-0", MAJOR, KUBERNETES_USE_CONFIGMAPS="true", **archive)
        pod.start()
        with psycopg.connect(login(publisher), autocommit=True) as server:
            server.execute("CREATE TABLE orders AS SELECT 1 AS id; CREATE PUBLICATION everything FOR ALL TABLES")
        wait("the subscriber leads", pod.is_primary, pod)
        wait("it has a backup", lambda: list(pods.folder.glob("archive-*/**/*_backup_stop_sentinel.json")), pod)
        pod.sql("CREATE DATABASE shop", "ALTER SYSTEM SET max_logical_replication_workers = 3")
        subscribe = f"""CREATE SUBSCRIPTION "Orders" CONNECTION $${login(publisher)}$$ PUBLICATION everything"""
        in_shop(pod, "CREATE TABLE orders (id int)", f"{subscribe} WITH (slot_name = orders)")
        in_shop(pod, "CREATE EXTENSION postgres_fdw", "CREATE EXTENSION dblink")
        wait("it has subscribed", lambda: in_shop(pod, "SELECT srsubstate FROM pg_subscription_rel") == "r", pod)
        moment = pod.sql("SELECT to_json(now()) #>> '{}'")
        last = pod.sql("CREATE TABLE later ()", "SELECT pg_walfile_name(pg_switch_wal())")
        wait("it is archived", lambda: pod.sql("SELECT last_archived_wal FROM pg_stat_archiver") >= last, pod)
        yield Source(pods, pod, publisher, archive, moment)


def check_detached(source: Source, clone: Pod, logins: int) -> None:
    assert clone.sql(SUBSCRIPTION) == "f|"
    assert source.logins() == logins
    assert recorded(clone) == RECORD
    assert clone.sql(JOBS) == "off|"
    assert in_shop(clone, REMOTE) == "-|4"
    assert "public.postgres_fdw_handler" in clone.sql("SHOW pgherd.disabled_remote_access")
    assert clone.sql("SELECT count(*) >= 0 FROM public.postgres_log") == "t"
    in_shop(clone, 'DROP SUBSCRIPTION "Orders"')
    assert source.publish("SELECT slot_name, active FROM pg_replication_slots") == [("orders", True)]
    assert source.pod.sql(SUBSCRIPTION, JOBS) == "t|orders\n|"
    clone.end()


def test_a_clone_of_a_running_subscriber(source: Source) -> None:
    logins = source.logins()
    check_detached(source, source.clone("live-0", **live(source.pod)), logins)


def test_an_upgraded_clone_from_the_archive(source: Source) -> None:
    """Its data passes through the recovery and both servers of ``pg_upgrade``."""
    logins = source.logins()
    (directory,) = source.pods.folder.glob(f"archive-*/**/wal/{MAJOR}")
    archive = {"CLONE_WALG_FILE_PREFIX": str(directory), "CLONE_TARGET_TIME": source.moment}
    check_detached(source, source.clone("newer-0", 18, CLONE_METHOD="CLONE_WITH_WALG", **archive), logins)


def test_a_proof_does_not_subscribe(source: Source) -> None:
    logins = source.logins()
    source.pod.run(source.pod.sandbox.python, "-m", "pgherd_instance", "prove-backup")
    assert source.logins() == logins


def test_a_restore_in_place_keeps_its_slot_unused(source: Source) -> None:
    """The slot is past the restored rows. Resuming would skip changes, and take later ones from the previous data."""
    pod, logins = source.pod, source.logins()
    assert upgrade(pod, 1, "--past", source.moment, target=MAJOR) == ""
    wait("it is restored", lambda: report(source.pods, pod).get("phase") == "done", pod)
    assert pod.sql(SUBSCRIPTION, JOBS) == "f|orders\n|"
    assert source.logins() == logins
    assert recorded(pod) == RECORD
    assert in_shop(pod, REMOTE) == "postgres_fdw_handler|0"
    source.publish("INSERT INTO orders VALUES (2)")
    in_shop(pod, 'ALTER SUBSCRIPTION "Orders" ENABLE')
    wait("it subscribes again", lambda: in_shop(pod, "SELECT max(id) FROM orders") == "2", pod)


@pytest.fixture
def with_pg_cron(pods: Pods) -> Path:
    """Return an installation with Debian's build of pg_cron."""
    folder, package = pods.folder / "pg_cron", f"postgresql-{MAJOR}-cron"
    folder.mkdir()
    if not shutil.which("apt-get") or subprocess.call(["apt-get", "download", "-qq", package], cwd=folder):
        unavailable(f"needs Debian's package {package}")
    subprocess.run(["dpkg-deb", "-x", *folder.glob("*.deb"), folder], check=True)
    installation = shutil.copytree(binaries(MAJOR), pods.folder / "installation", symlinks=True)
    command = [installation / "bin/pg_config", "--pkglibdir", "--sharedir"]
    libraries, shared = subprocess.check_output(command, text=True).splitlines()
    shutil.copy(folder / f"usr/lib/postgresql/{MAJOR}/lib/pg_cron.so", libraries)
    shutil.copytree(folder / f"usr/share/postgresql/{MAJOR}", shared, dirs_exist_ok=True)
    return Path(installation)


@pytest.mark.long
def test_a_clone_runs_pg_cron_jobs_only_on_request(pods: Pods, with_pg_cron: Path) -> None:
    def started(pod: Pod) -> Pod:
        link = pod.root / f"usr/lib/postgresql/{MAJOR}"
        link.unlink()
        link.symlink_to(with_pg_cron)
        pod.start()
        wait(f"{pod.name} has pg_cron", lambda: pod.is_primary() and pod.sql("SELECT count(*) FROM cron.job"), pod)
        return pod

    def runs(pod: Pod) -> int:
        return int(pod.sql("SELECT count(*) FROM runs"))

    parameters = {"cron.use_background_workers": "on", "cron.max_running_jobs": "4"}
    configuration = {"postgresql": {"parameters": parameters}, "bootstrap": {"initdb": INITDB, "dcs": DCS}}
    origin = started(pods.make("timed-0", MAJOR, SPILO_CONFIGURATION=json.dumps(configuration)))
    origin.sql(
        "CREATE TABLE runs (at timestamptz DEFAULT now())",
        *(f"SELECT cron.schedule('{when}', 'INSERT INTO runs DEFAULT VALUES')" for when in ("@reboot", "* * * * *")),
    )
    variables = {**live(origin), "SPILO_CONFIGURATION": json.dumps(configuration)}
    clone = started(pods.make("untimed-0", MAJOR, CLONE_SCOPE="timed", **variables))
    copied, before = runs(clone), runs(origin)
    wait("the source runs the job again", lambda: runs(origin) > before, origin, clone)
    assert clone.sql("SELECT count(*) FROM runs WHERE at > pg_postmaster_start_time()") == "0"
    assert "pending_restart" not in clone.patroni()
    clone.end()
    clone.variables = {**clone.variables, "PGHERD_SCHEDULED_JOBS": "true"}
    wait("the clone runs its jobs", lambda: runs(clone) > copied, started(clone))
