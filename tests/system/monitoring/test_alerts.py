"""Alert rules under promtool: each fires with the expected summary for its problem, and never for a healthy cluster.

In promtool's notation there is a value each minute from 1970 on: ``0x60`` stays for an hour, ``0+1x60`` grows.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml
from typer.main import get_command

from pgherd.cli.application import app
from tests.pgherd.api.scripts import ROOT
from tests.support.host.fetched import from_debian
from tests.system.e2e.alerts.faults import INCIDENTS, OF_OPERATORS
from tests.system.monitoring.expressions import RULES, alerts

RUNBOOKS = ROOT / "docs/runbooks"
CLUSTER = 'namespace="shop",postgresql="acid-a"'
OPERATOR = 'instance="10.0.0.1:8080",pod="pgherd-1",job="pgherd"'
OTHER = 'instance="10.0.0.2:8080",pod="pgherd-2",job="pgherd"'

Series = Mapping[str, str]
"""A series → its values."""


def own(name: str, more: str = "", operator: str = OPERATOR) -> str:
    """Return a series of the cluster as the leading operator exports it."""
    return f"pgherd_cluster_{name}{{{','.join(filter(None, (CLUSTER, more, operator)))}}}"


def condition(kind: str, operator: str = OPERATOR) -> str:
    return own("condition", f'condition="{kind}"', operator)


def problem(kind: str, status: str, reason: str) -> str:
    return own("problem_timestamp_seconds", f'condition="{kind}",status="{status}",reason="{reason}"')


OPERATOR_DOWN = "The PostgreSQL operator is not working; databases keep running, but changes are not applied"
STUCK = "shop/acid-a has not matched its manifest for 30 minutes"
WAITING = f"pgherd_queue_oldest_waiting_seconds{{{OPERATOR}}}"
REFUSED = f"pgherd_configuration_refused{{{OPERATOR}}}"
PASSES = f'pgherd_passes_total{{outcome="unchanged",{OPERATOR}}}'
LEADER, STANDBY = f"pgherd_leader{{{OPERATOR}}}", f"pgherd_leader{{{OTHER}}}"
CLAIM = 'namespace="shop",persistentvolumeclaim="pgdata-acid-a-0"'
FREE, SIZE = f"kubelet_volume_stats_available_bytes{{{CLAIM}}}", f"kubelet_volume_stats_capacity_bytes{{{CLAIM}}}"
POD = 'namespace="shop",pod="acid-a-0"'
CLUSTERS = f"pgherd_clusters{{{OPERATOR}}}"
USED = own("volume_used_ratio", 'member="acid-a-0"')
UNKNOWN = "The state of shop/acid-a cannot be read, so other alerts may be missing"
HEALTHY: Series = {
    CLUSTERS: "1x70",
    USED: "0.4x70",
    LEADER: "1x70",
    STANDBY: "0x70",
    WAITING: "0x70",
    REFUSED: "0x70",
    PASSES: "0+1x70",
    f'pgherd_passes_total{{outcome="failed",{OPERATOR}}}': "0+1x70",
    own("status", 'status="Running"'): "1x70",
    **{condition(kind): "1x70" for kind in ("Ready", "ConfigurationValid", "Archiving", "BackedUp", "BackupProved")},
    **{condition(kind): "0x70" for kind in ("Degraded", "Paused", "Progressing")},
    **{own(name): "3x70" for name in ("generation", "observed_generation")},
    **{own(name): "2x70" for name in ("members_wanted", "members_ready")},
    **{own(f"pooler_pods_{name}", 'pooler="acid-a-pooler"'): "2x70" for name in ("wanted", "ready")},
    own("steps_pending"): "0x70",
    own("held_up_sessions", 'cause="None"'): "0x70",
    own("steps_blocked"): "1x70",
    own("recoverable_until_timestamp_seconds"): "0+60x70",
    own("base_backup_timestamp_seconds"): "0x70",
    own("transaction_id_age"): "190000000x70",
    own("sequence_used_ratio"): "0.6x70",
    own("stalled_slot_bytes"): "0x70",
    **{own("unread_seconds", f'kind="{kind}"'): "0x70" for kind in ("slots", "sequences")},
    own("certificate_expiry_timestamp_seconds"): f"{30 * 86400}x70",
    own("replica_lag_bytes", 'member="acid-a-1"'): "16000000x70",
    FREE: "60000000000x70",
    SIZE: "100000000000x70",
    f'pg_stat_activity_count{{state="active",{POD}}}': "10x70",
    f'pg_stat_activity_count{{state="idle",{POD}}}': "50x70",
    f"pg_settings_max_connections{{{POD}}}": "100x70",
}


def handed_over(before: Series, after: Series) -> Series:
    """The leader reports ``before`` for two minutes. After two minutes without one, another reports ``after``."""
    healthy = {name: values for name, values in HEALTHY.items() if name.startswith("pgherd_cluster")}
    previous = {name: values.replace("x70", "x1 stale") for name, values in {**healthy, **before}.items()}
    following = {name.replace(OPERATOR, OTHER): f"_x4 {values}" for name, values in {**healthy, **after}.items()}
    return {LEADER: "1x1 stale", STANDBY: "0x3 1x70", **previous, **following}


@dataclass(frozen=True)
class Firing:
    """Series that differ from :data:`HEALTHY`, and the alert that fires after ``minutes`` but not after one minute.

    ``labels`` holds the alert's labels other than the cluster's.
    """

    alert: str
    series: Series
    minutes: int
    summary: str
    labels: Mapping[str, str] = field(default_factory=dict)


OF_CLUSTER = {"namespace": "shop", "postgresql": "acid-a", "job": "pgherd"}
OF_CLAIM = {"namespace": "shop", "persistentvolumeclaim": "pgdata-acid-a-0"}
POOLER = {"pooler": "acid-a-pooler"}
NO_PRIMARY = {condition("Ready"): "0x70"}
OLD_IDS = {own("transaction_id_age"): "1300000000x70"}
FIRING = {
    "no primary": Firing(
        "PostgresTakesNoWrites", {condition("Ready"): "0x70"}, 3, "shop/acid-a does not accept writes"
    ),
    "no primary, and another operator takes over": Firing(
        "PostgresTakesNoWrites",
        {
            LEADER: "1x2 0x70",
            STANDBY: "0x2 1x70",
            condition("Ready"): "0x2 stale",
            own("members_wanted"): "2x2 stale",
            condition("Ready", OTHER): "_x3 0x70",
            own("members_wanted", operator=OTHER): "_x3 2x70",
        },
        3,
        "shop/acid-a does not accept writes",
    ),
    "no primary, and no operator for a while": Firing(
        "PostgresTakesNoWrites", handed_over(NO_PRIMARY, NO_PRIMARY), 4, "shop/acid-a does not accept writes"
    ),
    "no primary, and therefore no pooler": Firing(
        "PostgresTakesNoWrites",
        {**NO_PRIMARY, own("pooler_pods_ready", 'pooler="acid-a-pooler"'): "0x70"},
        3,
        "shop/acid-a does not accept writes",
    ),
    "no primary and no StatefulSet": Firing(
        "PostgresTakesNoWrites", {**NO_PRIMARY, own("members_wanted"): "_x70"}, 3, "shop/acid-a does not accept writes"
    ),
    "a silent primary": Firing(
        "PostgresTakesNoWrites",
        {condition("Ready"): "_x70", problem("Ready", "Unknown", "Unknown"): "0x70"},
        16,
        "shop/acid-a does not accept writes",
    ),
    "no pooler": Firing(
        "PostgresTakesNoWrites",
        {own("pooler_pods_ready", 'pooler="acid-a-pooler"'): "0x70"},
        3,
        "No pod is ready for the connection pooler acid-a-pooler in shop",
        POOLER,
    ),
    "no archive": Firing(
        "PostgresArchiveStands",
        {own("recoverable_until_timestamp_seconds"): "0x70", condition("Archiving"): "0x70"},
        25,
        "shop/acid-a has archived no WAL for 25m 0s; WAL is filling its volume",
    ),
    "no archive before the first backup": Firing(
        "PostgresArchiveStands",
        {own("recoverable_until_timestamp_seconds"): "_x70", problem("Archiving", "False", "NotArchived"): "0x70"},
        25,
        "shop/acid-a has archived no WAL for 25m 0s; WAL is filling its volume",
    ),
    "no archive, and a failover": Firing(
        "PostgresArchiveStands",
        {
            own("recoverable_until_timestamp_seconds"): "0x18 stale 0x70",
            problem("Ready", "False", "NoPrimary"): "_x19 1140 stale",
        },
        21,
        "shop/acid-a has archived no WAL for 21m 0s; WAL is filling its volume",
    ),
    "a full volume without kubelets": Firing(
        "PostgresVolumeFillsUp",
        {FREE: "_x70", SIZE: "_x70", USED: "0.96x70"},
        20,
        "Only 4% of the volume pgdata-acid-a-0 in shop is free; writes stop when it is full",
        OF_CLUSTER | OF_CLAIM,
    ),
    "a full WAL volume": Firing(
        "PostgresVolumeFillsUp",
        {own("wal_volume_used_ratio", 'member="acid-a-0"'): "0.96x70"},
        20,
        "Only 4% of the volume pgwal-acid-a-0 in shop is free; writes stop when it is full",
        OF_CLUSTER | {"persistentvolumeclaim": "pgwal-acid-a-0"},
    ),
    "a volume that fills up without kubelets": Firing(
        "PostgresVolumeFillsUp",
        {FREE: "_x70", SIZE: "_x70", USED: "0.8+0.001x70"},
        20,
        "Only 18% of the volume pgdata-acid-a-0 in shop is free; writes stop when it is full",
        OF_CLUSTER | OF_CLAIM,
    ),
    "a volume that fills up": Firing(
        "PostgresVolumeFillsUp",
        {FREE: "18000000000-150000000x70"},
        20,
        "Only 15% of the volume pgdata-acid-a-0 in shop is free; writes stop when it is full",
        OF_CLAIM,
    ),
    "a full volume": Firing(
        "PostgresVolumeFillsUp",
        {FREE: "4000000000x70", USED: "0.96x70"},
        20,
        "Only 4% of the volume pgdata-acid-a-0 in shop is free; writes stop when it is full",
        OF_CLAIM,
    ),
    "transaction ids": Firing(
        "PostgresTransactionIdsRunOut",
        OLD_IDS,
        6,
        "shop/acid-a has used 1.3G of 2.1G transaction IDs; writes stop at the limit",
    ),
    "transaction ids that a new leader has not read yet": Firing(
        "PostgresTransactionIdsRunOut",
        handed_over(OLD_IDS, {own("transaction_id_age"): "_x70", own("unobserved"): "1x70"}),
        6,
        "shop/acid-a has used 1.3G of 2.1G transaction IDs; writes stop at the limit",
    ),
    "a deleted claim": Firing(
        "PostgresClaimDeleted",
        {own("deleted_claims"): "1x70", condition("Degraded"): "1x70"},
        31,
        "A claim of shop/acid-a was deleted; its volume is lost when its pod ends",
    ),
    "a broken chain of backups": Firing(
        "PostgresNotRestorable",
        {condition("BackedUp"): "0x70", problem("BackedUp", "False", "NotRestorable"): "0x70"},
        61,
        "The backups of shop/acid-a are incomplete or damaged",
        {"condition": "BackedUp"},
    ),
    "a standby with old data": Firing(
        "PostgresStandbyStale",
        {own("standby_data_age_seconds"): "0+60x70", condition("Replicating"): "0x70"},
        20,
        "The standby shop/acid-a has data that is 20m 0s old; a promotion can lose commits",
    ),
    "a standby of unknown age that does not stream": Firing(
        "PostgresStandbyStale",
        {own("standby_data_age_seconds"): "NaN " * 20, condition("Replicating"): "0x70"},
        15,
        "The standby shop/acid-a does not replicate; a promotion can lose commits",
        {"condition": "Replicating"},
    ),
    "a promotion without the end of the archive": Firing(
        "PostgresCommitsLeftBehind",
        {condition("Recovered"): "0x70"},
        3,
        "shop/acid-a may lack commits that its archive or a member keeps",
        {"condition": "Recovered"},
    ),
    "a previous source that still writes": Firing(
        "PostgresTwoWriters",
        {condition("Replicating"): "0x70", problem("Replicating", "False", "TwoWriters"): "0x70"},
        3,
        "shop/acid-a and the other cluster of its pair both accept writes",
        {"condition": "Replicating"},
    ),
    "a replica that does not replay": Firing(
        "PostgresReplicaLags",
        {condition("Replicating"): "0x70"},
        11,
        "Replication in shop/acid-a does not work as configured",
        {"condition": "Replicating"},
    ),
    "a difference that is unreadable for a while": Firing(
        "PostgresDiffersFromManifest",
        {condition("InSync"): "0x9 stale _ 0x70", problem("InSync", "Unknown", "Unknown"): "_x10 600x1 stale"},
        16,
        "The running servers of shop/acid-a differ from its manifest",
        {"condition": "InSync"},
    ),
    "unknown conditions": Firing(
        "PostgresStateUnknown",
        {problem(kind, "Unknown", "Unknown"): "0x70" for kind in ("Degraded", "Paused")},
        16,
        UNKNOWN,
    ),
    "a status that is not updated": Firing("PostgresStateUnknown", {own("unobserved"): "1x70"}, 16, UNKNOWN),
    "a deletion that hangs": Firing("PostgresChangeStuck", {**NO_PRIMARY, own("deleting"): "1x70"}, 31, STUCK),
    "one of two installations is gone": Firing(
        "PgherdDoesNotWork",
        {'pgherd_clusters{job="pgherd",namespace="other"}': "1 stale"},
        7,
        OPERATOR_DOWN,
        {"job": "pgherd", "namespace": "other"},
    ),
    "no operator": Firing("PgherdDoesNotWork", {LEADER: "_x70", STANDBY: "_x70"}, 6, OPERATOR_DOWN),
    "no leader": Firing("PgherdDoesNotWork", {LEADER: "0x70"}, 6, OPERATOR_DOWN, {"job": "pgherd"}),
    "two leaders": Firing("PgherdDoesNotWork", {STANDBY: "1x70"}, 6, OPERATOR_DOWN, {"job": "pgherd"}),
    "a queue that stands": Firing("PgherdDoesNotWork", {WAITING: "400x70"}, 6, OPERATOR_DOWN, {"job": "pgherd"}),
    "a refused configuration": Firing("PgherdDoesNotWork", {REFUSED: "1x70"}, 6, OPERATOR_DOWN, {"job": "pgherd"}),
    "no pass that succeeds": Firing("PgherdDoesNotWork", {PASSES: "50x70"}, 30, OPERATOR_DOWN, {"job": "pgherd"}),
    "a missing replica": Firing(
        "PostgresWithoutSpare",
        {own("members_ready"): "1x70", condition("Degraded"): "1x70"},
        40,
        "If the primary of shop/acid-a fails now, no replica can take over",
    ),
    "a forgotten pause": Firing(
        "PostgresWithoutSpare",
        {condition("Paused"): "1x70"},
        16,
        "If the primary of shop/acid-a fails now, no replica can take over: Patroni is paused",
        {"condition": "Paused"},
    ),
    "an old backup": Firing(
        "PostgresBackupTooOld",
        {own("base_backup_timestamp_seconds"): f"{-40 * 3600}x70"},
        60,
        "The newest base backup of shop/acid-a is 1d 17h 0m 0s old",
    ),
    "no backup": Firing(
        "PostgresBackupTooOld",
        {own("base_backup_timestamp_seconds"): "_x70", condition("BackedUp"): "0x70"},
        61,
        "The last base backup of shop/acid-a or its copy failed",
        {"condition": "BackedUp"},
    ),
    "a backup that cannot be restored": Firing(
        "PostgresBackupTooOld",
        {condition("BackupProved"): "0x70"},
        61,
        "The newest base backup of shop/acid-a could not be restored",
        {"condition": "BackupProved"},
    ),
    "no dump": Firing(
        "PostgresBackupTooOld",
        {condition("Dumped"): "0x70"},
        61,
        "The last logical backup of shop/acid-a failed",
        {"condition": "Dumped"},
    ),
    "a slow replica": Firing(
        "PostgresReplicaLags",
        {own("replica_lag_bytes", 'member="acid-a-1"'): "5368709120x70"},
        11,
        "acid-a-1 in shop is 5GiB behind its primary and returns old data",
        {"member": "acid-a-1"},
    ),
    "a stalled slot": Firing(
        "PostgresSlotStalls",
        {own("stalled_slot_bytes"): "167772160x70"},
        6,
        "A replication slot of shop/acid-a keeps 160MiB of WAL for a consumer that has stalled",
    ),
    "a lost slot": Firing(
        "PostgresSlotStalls",
        {problem("ReplicationSlots", "False", "SlotLost"): "1x70"},
        6,
        "A replication slot of shop/acid-a was lost; its consumer has missed changes",
        {"condition": "ReplicationSlots"},
    ),
    "slots that cannot be read": Firing(
        "PostgresSlotStalls",
        {own("stalled_slot_bytes"): "_x70", own("unread_seconds", 'kind="slots"'): "24840+60x70"},
        6,
        "The replication slots of shop/acid-a could not be read for 7h 0m 0s",
        {"kind": "slots"},
    ),
    "a sequence near its end": Firing(
        "PostgresSequenceRunsOut",
        {own("sequence_used_ratio"): "0.996x70"},
        6,
        "A sequence of shop/acid-a has used 99.6% of its values; inserts fail at the end",
    ),
    "sequences that cannot be read": Firing(
        "PostgresSequenceRunsOut",
        {own("sequence_used_ratio"): "_x70", own("unread_seconds", 'kind="sequences"'): "24840+60x70"},
        6,
        "Some sequences of shop/acid-a could not be read for 7h 0m 0s",
        {"kind": "sequences"},
    ),
    "an unprocessed change": Firing("PostgresChangeStuck", {own("generation"): "4x70"}, 31, STUCK),
    "a step that is not done": Firing("PostgresChangeStuck", {own("steps_pending"): "1x70"}, 31, STUCK),
    "a refused manifest": Firing("PostgresChangeStuck", {condition("ConfigurationValid"): "0x70"}, 31, STUCK),
    "one of three replicas": Firing("PostgresChangeStuck", {condition("Degraded"): "1x70"}, 31, STUCK),
    "a cluster that never comes up": Firing(
        "PostgresChangeStuck",
        {own("status", 'status="Running"'): "_x70", own("status", 'status="Creating"'): "1x70"},
        31,
        STUCK,
    ),
    "an incident whose cause changes": Firing(
        "PostgresSlow",
        {
            own("held_up_sessions", 'cause="QueuedDDL"'): "10x1 stale",
            own("held_up_sessions", 'cause="IdleTransaction"'): "_x2 40x70",
        },
        3,
        "shop/acid-a is slow; delayed sessions: 40",
    ),
    "connections": Firing(
        "PostgresConnectionsRunOut",
        {f'pg_stat_activity_count{{state="idle",{POD}}}': "85x70"},
        6,
        "95 connections to acid-a-0 in shop, more than 90% of max_connections",
        {"namespace": "shop", "pod": "acid-a-0"},
    ),
    "a certificate that ends": Firing(
        "PostgresCertificateExpires",
        {own("certificate_expiry_timestamp_seconds"): f"{3 * 86400}x70"},
        60,
        "The certificate of shop/acid-a expires in 2d 23h 0m 0s; clients that verify it cannot connect after expiry",
    ),
    "a certificate that has ended": Firing(
        "PostgresCertificateExpires",
        {own("certificate_expiry_timestamp_seconds"): "-60x70"},
        60,
        "The certificate of shop/acid-a has expired; clients that verify it cannot connect after expiry",
    ),
}
QUIET: Mapping[str, Series] = {
    "a cluster": {},
    "one with an exporter as a sidecar": {f'pg_stat_activity_count{{state="idle",instance="a:9187",{POD}}}': "60x70"},
    "one that sleeps": {
        condition("Ready"): "0x70",
        **{own(name): "0x70" for name in ("members_wanted", "members_ready")},
        **{own(f"pooler_pods_{name}", 'pooler="acid-a-pooler"'): "0x70" for name in ("wanted", "ready")},
    },
    "one whose hibernation is held back": {**NO_PRIMARY, problem("Ready", "False", "Hibernated"): "0x70"},
    "one whose namespace is deleted": {
        condition("Ready"): "0x20 stale",
        own("members_ready"): "0x20 stale",
        own("deleting"): "_ 1x19 stale",
    },
    "one in which not everything can be checked": {
        problem("InSync", "Unknown", "NotChecked"): "0x70",
        problem("ReplicationSlots", "Unknown", "Unknown"): "0x70",
        problem("SurvivesZoneLoss", "Unknown", "Unknown"): "0x70",
    },
    "one that recovered while no operator reported": handed_over(NO_PRIMARY, {}),
    "the queue of a standby operator": {WAITING.replace(OPERATOR, OTHER): "0+60x70"},
    "one that waits for its maintenance window": {condition("InSync"): "0x70", condition("Reconciling"): "1x70"},
    "one that is being made": {
        own("status", 'status="Running"'): "_x20 1x70",
        own("status", 'status="Creating"'): "1x20 stale",
        condition("Ready"): "0x20 1x70",
        own("members_ready"): "0x10 2x70",
    },
    "one without a replica": {own(name): "1x70" for name in ("members_wanted", "members_ready")},
    "a failover": {condition("Ready"): "1x10 0x1 1x70", own("members_ready"): "2x10 1x5 2x70"},
    "a rolling update": {own("generation"): "3x10 4x70", own("observed_generation"): "3x12 4x70"},
    "operators with the labels of their nodes": {
        LEADER: "_x70",
        STANDBY: "_x70",
        f'pgherd_leader{{node="a",{OPERATOR}}}': "1x70",
        f'pgherd_leader{{node="b",{OTHER}}}': "0x70",
    },
    "an operator that hands over": {LEADER: "1x10 0x70", STANDBY: "0x10 1x70"},
    "a sequence that a migration locks": {own("unread_seconds", 'kind="sequences"'): "7200+60x50 0x70"},
}


def test_every_alert_is_actionable() -> None:
    """Each alert has a runbook, a severity, and a delay that lets transient problems pass."""
    assert {one.alert for one in FIRING.values()} == set(alerts())
    for name, alert in alerts().items():
        assert alert["for"], name
        assert alert["labels"]["severity"] in ("critical", "warning"), name
        assert alert["annotations"]["runbook_url"].endswith(f"/docs/runbooks/{name}.md")
    assert {path.stem for path in RUNBOOKS.glob("[A-Z]*.md")} == set(alerts()), "repairs have names in lower case"


def test_every_alert_has_a_real_fault() -> None:
    """The long tests in ``tests/system/e2e/alerts`` inject them."""
    of_clusters = {alert for incident in INCIDENTS.values() for alert in incident.faults}
    assert of_clusters | set(OF_OPERATORS) == set(alerts())


def test_runbooks_name_commands_that_exist() -> None:
    """An on-call engineer types these commands as they are."""
    commands = get_command(app).commands  # type: ignore[attr-defined]
    for page in RUNBOOKS.glob("*.md"):
        for verb, words in re.findall(r"(?:`|\$ )pgherd ([a-z]+)([^`\n]*)", page.read_text()):
            options = {name for option in commands[verb].params for name in option.opts} | {"-n"}
            assert set(re.findall(r"(?<= )--?[a-z][a-z-]*", words)) <= options, f"{page.name}: pgherd {verb}{words}"


@pytest.mark.long
def test_alerts(tmp_path: Path) -> None:
    """All cases share one run of promtool."""
    promtool = from_debian("prometheus", "promtool")
    tests = [*(_firing(name, case) for name, case in FIRING.items()), *(_quiet(*one) for one in QUIET.items())]
    (tmp_path / "tests.yaml").write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": tests}))
    for command in (["check", "rules", str(RULES)], ["test", "rules", str(tmp_path / "tests.yaml")]):
        done = subprocess.run([promtool, *command], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr


def _firing(name: str, case: Firing) -> dict[str, Any]:
    alert = alerts()[case.alert]
    about = case.labels if case.labels.keys() & {"job", "pod", "persistentvolumeclaim"} else OF_CLUSTER | case.labels
    labels = {} if name == "no operator" else dict(about)
    texts = {key: _filled(text, labels) for key, text in alert["annotations"].items()} | {"summary": case.summary}
    fires = {"exp_labels": {**labels, **alert["labels"]}, "exp_annotations": texts}
    checks = [
        {"eval_time": f"{case.minutes}m", "alertname": other, "exp_alerts": [fires] if other == case.alert else []}
        for other in alerts()
    ]
    return _test(name, case.series, [{"eval_time": "1m", "alertname": case.alert, "exp_alerts": []}, *checks])


def _quiet(name: str, series: Series) -> dict[str, Any]:
    checks = [
        {"eval_time": f"{minute}m", "alertname": alert, "exp_alerts": []}
        for alert in alerts()
        for minute in (5, 11, 14, 19, 61)
    ]
    return _test(name, series, checks)


def _test(name: str, series: Series, checks: list[dict[str, Any]]) -> dict[str, Any]:
    given = [{"series": one, "values": values} for one, values in {**HEALTHY, **series}.items()]
    return {"name": name, "interval": "1m", "input_series": given, "alert_rule_test": checks}


def _filled(template: str, labels: Mapping[str, str]) -> str:
    return re.sub(r"\{\{ \$labels\.(\w+) \}\}", lambda hit: labels.get(hit[1], ""), template)
