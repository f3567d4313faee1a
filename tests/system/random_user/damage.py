"""Operations that damage a cluster quietly: in SQL, on a volume, in Kubernetes objects and at a standby's source.

Each kind is a context manager. It does the damage, and afterwards applies the cure that an administrator would. A kind
without a cure must be repaired. ``report`` is a public issue on GitHub that describes the state, or its symptom.
"""

from __future__ import annotations

import base64
import contextlib
import shutil
import signal
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import psycopg
import urllib3

from pgherd.facts.secret import Secret
from pgherd.patroni.login import USER, api_password
from tests.support.platform.platforms import eventually, signal_all
from tests.system.random_user.catalog import (
    Condition,
    Operation,
    alone,
    operation,
    replicated,
    running,
    with_standby,
    without_previous_data,
)
from tests.system.random_user.changes import pooler_of, synchronous
from tests.system.random_user.judge import verdict, wait_until_sound
from tests.system.random_user.team import Team

Harm = Callable[[Team], contextlib.AbstractContextManager[object]]
Member = Callable[[Team], str]

WEIGHT = 0.1
ZALANDO, CLOUDNATIVE, PATRONI = "zalando/postgres-operator#", "cloudnative-pg/cloudnative-pg#", "patroni/patroni#"
RELOAD = "SELECT pg_reload_conf()"
END_STANDBY_STREAMS = "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name LIKE '{}-_'"


@dataclass(frozen=True)
class Damage:
    """``subject`` is a regular expression for what the status must name."""

    name: str
    subject: str
    harm: Harm
    report: str = ""
    needs: tuple[Condition, ...] = ()

    @property
    def operation(self) -> Operation:
        return Operation(f"damage-{self.name}", self.run, (running, *self.needs), WEIGHT)

    def run(self, team: Team) -> None:
        with self.harm(team):
            # Patroni undoes some damage in its next cycle, which can be before the auditor sees it.
            team.transcript.add(f"the auditor finds: {team.auditor.find_fault() or 'nothing'}")
            team.transcript.add(verdict(team, self.subject))


def primary(team: Team) -> str:
    return team.cluster.primary()


def replica(team: Team) -> str:
    return team.cluster.replicas()[-1]


def standby_leader(team: Team) -> str:
    return team.standby.primary()


def pooled(team: Team) -> bool:
    return pooler_of(team) != "off"


def with_pooler_pods(team: Team) -> bool:
    return pooler_of(team) == "pods"


def with_logical_wal(team: Team) -> bool:
    return team.spec["postgresql"]["parameters"].get("wal_level") == "logical" and without_previous_data(team)


def with_endpoints(team: Team) -> bool:
    return "selector" not in team.cluster.children("services")[team.name]["spec"]


def with_reports(team: Team) -> bool:
    """A logical upgrade would refuse the DDL while it keeps the previous version."""
    return "preparedDatabases" in team.spec and without_previous_data(team)


@operation(without_previous_data, lambda team: not with_reports(team), weight=0.5)
def declare_reports(team: Team) -> None:
    team.patch(preparedDatabases={"reports": {"extensions": {"citext": "data"}}})


# --- ways to do harm --------------------------------------------------------------------------------------------------


def sql(statement: str, cure: str = "", *, on: Member = primary, database: str = "postgres") -> Harm:
    """The session stays open for the cure, because the damage may prevent a new login."""

    @contextlib.contextmanager
    def harm(team: Team) -> Iterator[None]:
        with team.superuser_on(on(team), database) as session:
            session.execute("SET default_transaction_read_only = off; SET synchronous_commit = local")
            session.execute(statement)
            session.execute(RELOAD)
            try:
                yield
            finally:
                if cure:
                    session.execute(cure)
                    session.execute(RELOAD)

    return harm


def altered(parameter: str, value: str, on: Member = primary) -> Harm:
    return sql(f"ALTER SYSTEM SET {parameter} = '{value}'", f"ALTER SYSTEM RESET {parameter}", on=on)


def edited(name: str, text: str | None, on: Member = primary, *, reload: bool = True) -> Harm:
    """Change a file of the data directory. ``{}`` in the text is its present content, and None deletes it."""

    @contextlib.contextmanager
    def harm(team: Team) -> Iterator[None]:
        file = team.data_of(on(team)) / name
        original, aside = file.read_text(), file.parent.with_name(name)
        with team.superuser_on(on(team)) as session:
            file.rename(aside) if text is None else file.write_text(text.format(original))
            if reload:
                session.execute(RELOAD)
            try:
                yield
            finally:
                aside.rename(file) if text is None else file.write_text(original)
                session.execute(RELOAD)

    return harm


@contextlib.contextmanager
def open_data_directory(team: Team) -> Iterator[None]:
    data = team.data_of(primary(team))
    data.chmod(0o770)
    try:
        yield
    finally:
        data.chmod(0o700)


def suspended(title: str, on: Member) -> Harm:
    """Stop the process of PostgreSQL that has this word in its title."""

    @contextlib.contextmanager
    def harm(team: Team) -> Iterator[None]:
        pids = [pid for pid, line in team.machine.pids(on(team)).items() if f": {title}" in line]
        assert pids, f"no {title} runs"
        signal_all(pids, signal.SIGSTOP)
        try:
            yield
        finally:
            signal_all(pids, signal.SIGCONT)

    return harm


def without_file_map(on: Member) -> Harm:
    """Make the database ``reports`` unusable on one member."""

    @contextlib.contextmanager
    def harm(team: Team) -> Iterator[None]:
        oid = team.ask("SELECT oid FROM pg_database WHERE datname = 'reports'")
        data = team.data_of(on(team))
        file = data / f"base/{oid}/pg_filenode.map"
        aside = file.rename(data.with_name(file.name))
        try:
            yield
        finally:
            aside.rename(file)

    return harm


def in_the_pooler(command: str) -> Harm:
    """Run a command in PgBouncer's console."""

    @contextlib.contextmanager
    def harm(team: Team) -> Iterator[None]:
        host = team.cluster.children("services")[f"{team.name}-pooler"]["spec"]["clusterIP"]
        login = replace(team.route, role="pooler").login()
        with psycopg.connect(host=host, dbname="pgbouncer", autocommit=True, **login) as console:
            console.execute(command)
        yield

    return harm


@contextlib.contextmanager
def dropped_slot(team: Team) -> Iterator[None]:
    """The slot is declared only meanwhile, because it would prevent upgrades."""
    team.patch(patroni={"slots": {"feed": {"type": "logical", "database": "shop", "plugin": "test_decoding"}}})
    try:
        with team.superuser_on(primary(team), "shop") as session:
            is_ready = "SELECT 1 FROM pg_replication_slots WHERE slot_name = 'feed' AND NOT active"
            eventually(lambda: session.execute(is_ready).fetchone(), "the slot exists")
            session.execute("SELECT pg_logical_emit_message(true, 'feed', 'unread')")
            copy = team.data_of(replica(team)) / "pg_replslot/feed"
            eventually(copy.exists, "Patroni has copied the slot")
            wait_until_sound(team)
            session.execute("SELECT pg_drop_replication_slot('feed')")
        yield
    finally:
        team.patch(patroni={"slots": None})


def reconfigured(patch: dict[str, Any], cure: dict[str, Any] | None = None) -> Harm:
    """Change Patroni's dynamic configuration, as ``patronictl`` does."""

    def send(team: Team, change: dict[str, Any]) -> None:
        password = api_password(Secret(replace(team.route, role="postgres").login()["password"]))
        headers = urllib3.make_headers(basic_auth=f"{USER}:{password.reveal()}")
        url = f"http://{team.address_of(primary(team))}:8008/config"
        assert team.machine.api.pool.request("PATCH", url, json=change, headers=headers).status == 200

    @contextlib.contextmanager
    def harm(team: Team) -> Iterator[None]:
        with _seen_before_the_repair(team):
            send(team, patch)
        try:
            yield
        finally:
            if cure:
                send(team, cure)

    return harm


def changed(group: str, path: str, patch: dict[str, Any] | None) -> Harm:
    """Patch a Kubernetes object, or delete it without its dependents if the patch is None."""

    @contextlib.contextmanager
    def harm(team: Team) -> Iterator[None]:
        api = team.machine.api
        names = {"name": team.name, "replica": team.members > 1 and replica(team)}
        secrets = {role: team.secret_of(role) for role in ("shop", "postgres")}
        url = f"{api.root(group)}/{path.format(**names, **secrets)}"
        with _seen_before_the_repair(team):
            api.call("DELETE", url, {"propagationPolicy": "Orphan"}) if patch is None else api.merge(url, patch)
        yield

    return harm


def new_password_in_secret(role: str) -> Harm:
    def harm(team: Team) -> contextlib.AbstractContextManager[object]:
        password = base64.b64encode(f"edited by hand {next(team.numbers)}".encode()).decode()
        return changed("v1", f"secrets/{{{role}}}", {"data": {"password": password}})(team)

    return harm


@contextlib.contextmanager
def _seen_before_the_repair(team: Team) -> Iterator[None]:
    """Suspend the operator until the auditor has seen the block's damage. Some takes a moment to have an effect."""
    operator = [team.machine.operator.running.pid]
    signal_all(operator, signal.SIGSTOP)
    try:
        yield
        with contextlib.suppress(AssertionError):  # the Lease must not expire
            team.transcript.add(f"the auditor finds: {eventually(team.auditor.find_fault, 'it is damaged', 4)}")
    finally:
        signal_all(operator, signal.SIGCONT)


def at_the_source(refusal: Harm) -> Harm:
    """End the standby's stream, so that it has to log in again."""

    @contextlib.contextmanager
    def harm(team: Team) -> Iterator[None]:
        with refusal(team), team.superuser_on(primary(team)) as session:
            session.execute(END_STANDBY_STREAMS.format(team.standby.name))
            yield

    return harm


@contextlib.contextmanager
def deleted_backups(team: Team) -> Iterator[None]:
    shutil.rmtree(team.audited_archive / "basebackups_005")
    yield


@contextlib.contextmanager
def deleted_wal(team: Team) -> Iterator[None]:
    def next_segment() -> Path:
        team.cluster.ask("SELECT pg_logical_emit_message(true, 'damage', '')")
        name = team.cluster.ask("SELECT pg_walfile_name(pg_switch_wal())")
        file = team.audited_archive / f"wal_005/{name}.lz4"
        eventually(file.exists, f"{name} is archived")
        return file

    _, middle, _ = (next_segment() for _ in range(3))
    middle.unlink()
    yield


@contextlib.contextmanager
def wrong_port(team: Team) -> Iterator[None]:
    team.standby.change(standby={"standby_port": "5499"})
    try:
        eventually(team.auditor.find_fault, "the standby uses the new port")
        yield
    finally:
        team.standby.change(standby={"standby_port": None})


# --- the kinds --------------------------------------------------------------------------------------------------------

# fmt: off
ROLES_AND_DATABASES = (
    Damage("password", "shop", sql("ALTER ROLE shop PASSWORD 'other'"), f"{ZALANDO}1227"),
    Damage("no-password", "shop", sql("ALTER ROLE shop PASSWORD NULL"), f"{CLOUDNATIVE}9677"),
    Damage("superuser-password", "postgres", sql("ALTER ROLE postgres PASSWORD 'other'"), f"{ZALANDO}1115"),
    Damage("expired-password", "analyst",
           sql("ALTER ROLE analyst VALID UNTIL '2020-01-01'", "ALTER ROLE analyst VALID UNTIL 'infinity'")),
    Damage("no-login", "analyst", sql("ALTER ROLE analyst NOLOGIN", "ALTER ROLE analyst LOGIN")),
    Damage("connection-limit", "analyst",
           sql("ALTER ROLE analyst CONNECTION LIMIT 0", "ALTER ROLE analyst CONNECTION LIMIT -1")),
    Damage("added-superuser", "analyst", sql("ALTER ROLE analyst SUPERUSER", "ALTER ROLE analyst NOSUPERUSER")),
    Damage("removed-flag", "analyst", sql("ALTER ROLE analyst NOCREATEDB")),
    Damage("dropped-role", "analyst", sql("DROP OWNED BY analyst; DROP ROLE analyst"), "pulumi/pulumi-postgresql#143"),
    Damage("membership", "reports_", sql("REVOKE reports_reader FROM reports_writer"), needs=(with_reports,)),
    Damage("owner", "shop", sql("ALTER DATABASE shop OWNER TO postgres"), f"{CLOUDNATIVE}6305"),
    Damage("dropped-database", "reports", sql("DROP DATABASE reports (FORCE)"), f"{ZALANDO}2769", (with_reports,)),
    Damage("invalid-database", "reports",
           sql("UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'reports'", "DROP DATABASE reports (FORCE)"),
           "neondatabase/neon#5561", (with_reports,)),
    Damage("closed-database", "shop",
           sql("ALTER DATABASE shop ALLOW_CONNECTIONS false", "ALTER DATABASE shop ALLOW_CONNECTIONS true")),
    Damage("read-only-database", "read.only",
           sql("ALTER DATABASE shop SET default_transaction_read_only = on", "ALTER DATABASE shop RESET ALL"),
           "fly-apps/postgres-flex#163"),
    Damage("dropped-extension", "citext", sql("DROP EXTENSION citext", database="reports"), needs=(with_reports,)),
    Damage("unusable-database", "reports is damaged.*switchover", without_file_map(primary),
           f"{PATRONI}1316", (with_reports,)),
    Damage("unusable-database-on-replica", "reports is damaged.*fix: pgherd rebuild", without_file_map(replica),
           f"{PATRONI}1316", (with_reports, replicated)),
)
POOLERS = (
    Damage("paused-pooler", "pooler", in_the_pooler("PAUSE"), "pgbouncer/pgbouncer#177", (pooled,)),
    Damage("disabled-pooler", "pooler", in_the_pooler("DISABLE shop"), needs=(pooled,)),
    Damage("pooler-schema", "pooler", sql("DROP SCHEMA pooler CASCADE"),
           f"{ZALANDO}1060", (pooled, without_previous_data)),
    Damage("pooler-function", "pooler", sql("DROP FUNCTION pooler.user_lookup"),
           f"{CLOUDNATIVE}9757", (pooled, without_previous_data)),
    Damage("pooler-function-owner", "pooler", sql("ALTER FUNCTION pooler.user_lookup OWNER TO shop"),
           f"{CLOUDNATIVE}8165", (pooled, without_previous_data)),
    Damage("revoked-connect", "CONNECT",
           sql("REVOKE CONNECT ON DATABASE shop FROM PUBLIC, shop", "GRANT CONNECT ON DATABASE shop TO PUBLIC, shop")),
    Damage("pooler-connect", "CONNECT",
           sql("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC", "GRANT CONNECT ON DATABASE postgres TO PUBLIC"),
           f"{ZALANDO}2654", (pooled,)),
    Damage("pooler-deployment", "pooler", changed("apps/v1", "deployments/{name}-pooler", None),
           f"{ZALANDO}2446", (with_pooler_pods,)),
)
CONFIGURATION = (
    Damage("alter-system", "lock_timeout", altered("lock_timeout", "1h"), "sorintlab/stolon#189"),
    Damage("alter-system-on-replica", "lock_timeout", altered("lock_timeout", "1h", replica),
           "sorintlab/stolon#189", (replicated,)),
    Damage("pending-override", "shared_buffers", altered("shared_buffers", "48MB"), f"{PATRONI}2251"),
    Damage("database-setting", "lock_timeout",
           sql("ALTER DATABASE shop SET lock_timeout = '1h'", "ALTER DATABASE shop RESET ALL")),
    Damage("read-only-server", "read.only", altered("default_transaction_read_only", "on"), "citusdata/pg_cron#270"),
    Damage("archive-command", "archive_command", altered("archive_command", "/bin/false")),
    Damage("edited-parameter", "lock_timeout|postgresql.conf", edited("postgresql.conf", "{}\nlock_timeout = 1h\n"),
           f"{PATRONI}1166"),
    Damage("broken-file", "auto.conf", edited("postgresql.auto.conf", "{}\nwork mem 1\n", reload=False)),
    Damage("missing-file", "base.conf", edited("postgresql.base.conf", None, reload=False), f"{PATRONI}3080"),
    Damage("trusting-rule", "pg_hba", edited("pg_hba.conf", "host all all all trust\n{}"), f"{PATRONI}379"),
    Damage("broken-rule", "pg_hba", edited("pg_hba.conf", "{}\nhost all all 10.0.0.5 md5\n", replica, reload=False),
           needs=(replicated,)),
    Damage("missing-rules", "pg_hba", edited("pg_hba.conf", None, reload=False), f"{PATRONI}913"),
    Damage("directory-mode", "permissions|mode", open_data_directory, f"{PATRONI}2307"),
    Damage("dynamic-parameter", "lock_timeout", reconfigured({"postgresql": {"parameters": {"lock_timeout": "1h"}}}),
           f"{PATRONI}2031"),
    Damage("dynamic-ttl", "ttl", reconfigured({"ttl": 600})),
    Damage("paused-patroni", "^Paused=True", reconfigured({"pause": True}, {"pause": None})),
)
OBJECTS = (
    Damage("edited-secret", "shop", new_password_in_secret("shop"), f"{CLOUDNATIVE}9993", (alone,)),
    Damage("edited-superuser-secret", "postgres", new_password_in_secret("postgres"), f"{ZALANDO}524", (alone,)),
    Damage("deleted-secret", "shop", changed("v1", "secrets/{shop}", None), "hiero-ledger/solo#5048", (alone,)),
    Damage("deleted-service", "Service", changed("v1", "services/{name}-repl", None), f"{ZALANDO}1299", (replicated,)),
    Damage("selector", "Service", changed("v1", "services/{name}-repl", {"spec": {"selector": {"tier": "db"}}}),
           f"{ZALANDO}75", (replicated,)),
    Damage("empty-endpoints", "Service|Endpoints", changed("v1", "endpoints/{name}", {"subsets": None}),
           f"{ZALANDO}1275", (with_endpoints,)),
    Damage("role-label", "label", changed("v1", "pods/{replica}", {"metadata": {"labels": {"spilo-role": None}}}),
           f"{ZALANDO}2687", (replicated,)),
    Damage("deleted-statefulset", "StatefulSet", changed("apps/v1", "statefulsets/{name}", None), f"{ZALANDO}191"),
    Damage("deleted-budget", "Budget", changed("policy/v1", "poddisruptionbudgets/postgres-{name}-pdb", None)),
    Damage("deleted-dumps", "CronJob", changed("batch/v1", "cronjobs/logical-backup-{name}", None)),
)
PAUSE, RESUME = "SELECT pg_wal_replay_pause()", "SELECT pg_wal_replay_resume()"
REPLICATION = (
    Damage("paused-replay", "replay", sql(PAUSE, RESUME, on=replica), f"{PATRONI}1153", (replicated,)),
    Damage("hung-replay", "replay", suspended("startup", replica), f"{PATRONI}1786", (replicated,)),
    Damage("hung-receiver", "receiv|stream", suspended("walreceiver", replica), f"{PATRONI}1462", (replicated,)),
    Damage("delayed-replay", "replay|delay", altered("recovery_min_apply_delay", "8h", replica),
           f"{PATRONI}1179", (replicated,)),
    Damage("no-upstream", "receiv|primary_conninfo", altered("primary_conninfo", "", replica),
           f"{PATRONI}3686", (replicated,)),
    Damage("no-synchronous-standby", "ynchronous", altered("synchronous_standby_names", ""),
           needs=(replicated, synchronous)),
    Damage("local-commits", "ynchronous", altered("synchronous_commit", "local"), needs=(replicated, synchronous)),
    Damage("no-replication-flag", "standby", sql("ALTER ROLE standby NOREPLICATION", "ALTER ROLE standby REPLICATION")),
    Damage("dropped-slot", "SlotLost.*feed", dropped_slot, f"{PATRONI}3237", (replicated, with_logical_wal)),
)
STANDBYS = (
    Damage("source-password", "^Replicating=False", at_the_source(sql("ALTER ROLE standby PASSWORD 'other'")),
           f"{ZALANDO}2104", (with_standby,)),
    Damage("source-rejects", "^Replicating=False",
           at_the_source(edited("pg_hba.conf", "host replication all all reject\n{}")), needs=(with_standby,)),
    Damage("source-unreachable", "^Replicating=False", wrong_port, f"{CLOUDNATIVE}3681", (with_standby,)),
    Damage("paused-standby", "replay", sql(PAUSE, RESUME, on=standby_leader), f"{CLOUDNATIVE}7491", (with_standby,)),
)
ARCHIVES = (
    Damage("deleted-backups", "^BackedUp=False", deleted_backups),
    Damage("deleted-wal", "^BackedUp=False", deleted_wal),
)
"""The random user leaves these out, because it restores earlier times."""
# fmt: on

KINDS = (*ROLES_AND_DATABASES, *POOLERS, *CONFIGURATION, *OBJECTS, *REPLICATION, *STANDBYS)
