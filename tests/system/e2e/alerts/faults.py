"""A real fault for each alert. Each lasts for the duration of a block, and is then cured."""

from __future__ import annotations

import os
import secrets
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.host.system_processes import signal_all
from tests.support.kube.api_client import eventually
from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster
from tests.support.platform.disasters import promote_without_archive
from tests.system.e2e.alerts.fleet import MAX_CONNECTIONS, Fleet
from tests.system.e2e.blocked_sessions import block
from tests.system.e2e.commands import command

Fault = Callable[[Fleet], AbstractContextManager[None]]


@contextmanager
def exhausted_sequence(fleet: Fleet) -> Iterator[None]:
    _execute(fleet.shop, "CREATE SEQUENCE orders AS integer", "SELECT setval('orders', 2140000000)")
    yield
    _execute(fleet.shop, "ALTER SEQUENCE orders AS bigint")


@contextmanager
def abandoned_slot(fleet: Fleet) -> Iterator[None]:
    shop = fleet.shop
    shop.change(patroni={"slots": {"abandoned": {"type": "physical"}}})
    exists = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'abandoned'"
    eventually(lambda: shop.ask(exists), "Patroni creates the slot")
    _write_wal(shop, files=6)
    for file in Path(shop.ask("SHOW data_directory")).glob("pg_wal/0*"):
        os.utime(file, (0, 0))
    yield
    shop.change(patroni={"slots": None})
    eventually(lambda: not shop.ask(exists), "Patroni drops the slot")


@contextmanager
def unfrozen_transactions(fleet: Fleet) -> Iterator[None]:
    consume = "DO $$ BEGIN FOR i IN 1..60000 LOOP PERFORM txid_current(); COMMIT; END LOOP; END $$"
    _execute(fleet.shop, consume)
    yield
    _execute(fleet.shop, "ALTER DATABASE template0 ALLOW_CONNECTIONS true")
    for database in fleet.shop.ask("SELECT array_agg(datname::text) FROM pg_database"):
        _execute(fleet.shop, "VACUUM FREEZE", database=database)
    _execute(fleet.shop, "ALTER DATABASE template0 ALLOW_CONNECTIONS false")


@contextmanager
def expiring_certificate(fleet: Fleet) -> Iterator[None]:
    fleet.issue_certificate(days=1)
    yield
    fleet.issue_certificate(days=90)


@contextmanager
def misspelled_image(fleet: Fleet) -> Iterator[None]:
    cluster = Cluster(fleet.tenant.api, "acid-new")
    cluster.create(numberOfInstances=1, dockerImage="pgherd/postgers:test")
    yield
    cluster.api.call("DELETE", cluster.path)
    eventually(lambda: cluster.api.find(cluster.path) is None, "the cluster is deleted")


@contextmanager
def failing_backup(fleet: Fleet) -> Iterator[None]:
    with _permissions(next(fleet.archive.rglob("basebackups_*")), 0o555):
        assert ask(fleet.shop, "Backup", secrets.token_hex(4))["phase"] == "Failed"
        yield
    assert ask(fleet.shop, "Backup", secrets.token_hex(4))["phase"] == "Succeeded"


@contextmanager
def expired_backup_parts(fleet: Fleet) -> Iterator[None]:
    """Backups must fail too, because a member would replace the damaged ones at once."""
    for part in list(fleet.archive.rglob("part_*")):
        part.unlink()
    with failing_backup(fleet):
        yield


@contextmanager
def full_replica_volume(fleet: Fleet) -> Iterator[None]:
    folder = fleet.tenant.volume(fleet.shop.replicas()[0])
    volume = os.statvfs(folder)
    with (folder / "ballast").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, int(volume.f_bavail - 0.04 * volume.f_blocks) * volume.f_frsize)
    yield
    (folder / "ballast").unlink()


@contextmanager
def held_lock(fleet: Fleet) -> Iterator[None]:
    with ExitStack() as sessions:
        block(fleet.shop, sessions)
        yield


@contextmanager
def leaked_connections(fleet: Fleet) -> Iterator[None]:
    count = "SELECT count(*) FROM pg_stat_activity WHERE datname IS NOT NULL AND state IS NOT NULL"
    with ExitStack() as sessions:
        for _ in range(MAX_CONNECTIONS - 2 - fleet.shop.ask(count)):
            sessions.enter_context(closing(fleet.shop.connect()))
        yield


@contextmanager
def forgotten_pause(fleet: Fleet) -> Iterator[None]:
    command(fleet.tenant, "pause", fleet.standby.name)
    yield
    command(fleet.tenant, "resume", fleet.standby.name)


@contextmanager
def refusing_archive(fleet: Fleet) -> Iterator[None]:
    with _permissions(fleet.archive, 0):
        _write_wal(fleet.shop, files=1)
        yield


@contextmanager
def hanging_replica(fleet: Fleet) -> Iterator[None]:
    with _suspended(fleet, fleet.shop.replicas()[0], "walreceiver"):
        _write_wal(fleet.shop, files=3)
        yield


@contextmanager
def hanging_standby(fleet: Fleet) -> Iterator[None]:
    with _suspended(fleet, f"{fleet.standby.name}-0", "walreceiver"):
        _write_wal(fleet.shop, files=1)
        yield


@contextmanager
def hanging_sampler(fleet: Fleet) -> Iterator[None]:
    with _suspended(fleet, fleet.shop.replicas()[0], "pgherd_instance sampler"):
        yield


@contextmanager
def overridden_parameter(fleet: Fleet) -> Iterator[None]:
    _execute(fleet.standby, "ALTER SYSTEM SET work_mem = '1MB'", "SELECT pg_reload_conf()")
    yield
    _execute(fleet.standby, "ALTER SYSTEM RESET work_mem", "SELECT pg_reload_conf()")


@contextmanager
def deleted_claim(fleet: Fleet) -> Iterator[None]:
    shop = fleet.shop
    shop.api.call("DELETE", f"{shop.core}/persistentvolumeclaims/pgdata-{shop.replicas()[0]}")
    yield
    command(fleet.tenant, "move", shop.name)


@contextmanager
def dead_leader(fleet: Fleet) -> Iterator[None]:
    pod = f"{fleet.standby.name}-0"
    with fleet.tenant.staying_dead(pod):
        fleet.tenant.kill_pod(pod)
        yield


@contextmanager
def failover_without_archive(fleet: Fleet) -> Iterator[None]:
    promote_without_archive(fleet.tenant, fleet.shop, fleet.archive)
    eventually(lambda: "has later commits" in fleet.shop.condition("Recovered").get("message", ""), "it is noticed")
    yield
    annotation = fleet.shop.condition("Recovered")["message"].split()[-1]
    fleet.shop.annotate(*annotation.split("="))


@contextmanager
def forced_promotion(fleet: Fleet) -> Iterator[None]:
    copy = Cluster(fleet.tenant.api, "acid-copy")
    copy.create(numberOfInstances=1, standby={"standby_host": fleet.shop.name}).wait_settled(members=1)
    command(fleet.tenant, "promote", copy.name, "--force")
    yield
    copy.annotate(*copy.condition("Replicating")["message"].split()[-1].split("="))
    eventually(lambda: fleet.shop.condition("Replicating")["status"] == "True", "the source is no longer told")
    copy.api.call("DELETE", copy.path)
    eventually(lambda: copy.api.find(copy.path) is None, "the copy is deleted")


@contextmanager
def no_operators(fleet: Fleet) -> Iterator[None]:
    fleet.run_operators(0)
    yield
    fleet.run_operators(2)


@dataclass(frozen=True)
class Incident:
    """Independent faults that happen together, by the alert that each must raise.

    ``read_rarely``: the operator reads their figures only every 30 minutes, and when it begins to lead.
    ``interrupts_writes``: they include a failover, which can outlast the shortened delay of the alerts.
    ``clusters``: the number of clusters that raise each alert.
    """

    faults: Mapping[str, Fault]
    read_rarely: bool = False
    interrupts_writes: bool = False
    clusters: int = 1


INCIDENTS = {
    "neglect": Incident(
        {
            "PostgresSequenceRunsOut": exhausted_sequence,
            "PostgresSlotStalls": abandoned_slot,
            "PostgresTransactionIdsRunOut": unfrozen_transactions,
            "PostgresCertificateExpires": expiring_certificate,
            "PostgresChangeStuck": misspelled_image,
            "PostgresBackupTooOld": failing_backup,
        },
        read_rarely=True,
    ),
    "overload": Incident(
        {
            "PostgresWithoutSpare": forgotten_pause,
            "PostgresVolumeFillsUp": full_replica_volume,
            "PostgresSlow": held_lock,
            "PostgresConnectionsRunOut": leaked_connections,
        }
    ),
    "stalls": Incident(
        {
            "PostgresArchiveStands": refusing_archive,
            "PostgresReplicaLags": hanging_replica,
        }
    ),
    "mistakes": Incident({"PostgresClaimDeleted": deleted_claim, "PostgresDiffersFromManifest": overridden_parameter}),
    "silence": Incident({"PostgresStateUnknown": hanging_sampler, "PostgresStandbyStale": hanging_standby}),
    "outage": Incident({"PostgresTakesNoWrites": dead_leader, "PostgresNotRestorable": expired_backup_parts}),
    "split": Incident({"PostgresTwoWriters": forced_promotion}, clusters=2),
    "loss": Incident({"PostgresCommitsLeftBehind": failover_without_archive}, interrupts_writes=True),
}
OF_OPERATORS: Mapping[str, Fault] = {"PgherdDoesNotWork": no_operators}


def _execute(cluster: Cluster, *statements: str, database: str = "postgres") -> None:
    with cluster.connect(database=database) as session:
        for statement in statements:
            session.execute(statement)


def _write_wal(cluster: Cluster, files: int) -> None:
    _execute(cluster, *["SELECT pg_logical_emit_message(true, '', ''), pg_switch_wal()"] * files)


@contextmanager
def _permissions(folder: Path, mode: int) -> Iterator[None]:
    before = folder.stat().st_mode
    folder.chmod(mode)
    yield
    folder.chmod(before)


@contextmanager
def _suspended(fleet: Fleet, pod: str, title: str) -> Iterator[None]:
    pids = eventually(lambda: [pid for pid, line in fleet.tenant.pids(pod).items() if title in line], f"{title} runs")
    signal_all(pids, signal.SIGSTOP)
    yield
    signal_all(pids, signal.SIGCONT)
