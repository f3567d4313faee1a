"""The rows of the first page, written out for clusters in every state."""

from __future__ import annotations

import json
from typing import Any

import msgspec
import pytest

from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.ui.fleet import Row, by_team, matters, row, search
from pgjobs.keys import CLONE_UNTIL

Condition = tuple[Any, ...]
"""Status, reason, message, and optionally the details."""
STUCK = {"stuck": True}


def cluster(name: str, team: str = "acid", version: str = "17", **conditions: Condition) -> PostgresqlResource:
    keys = ("status", "reason", "message", "details")
    status = {"conditions": [{"type": kind, **dict(zip(keys, it, strict=False))} for kind, it in conditions.items()]}
    spec = {"teamId": team, "numberOfInstances": 2, "postgresql": {"version": version}, "volume": {"size": "1Gi"}}
    return PostgresqlResource(
        metadata=Metadata(name=name, namespace="prod"),
        spec=msgspec.Raw(json.dumps(spec).encode()),
        status=msgspec.Raw(json.dumps(status).encode()),
    )


HEALTHY: dict[str, Condition] = {
    "Ready": ("True", "PrimaryUp", "x-0 takes writes"),
    "Degraded": ("False", "AsWanted", ""),
}
LOST = ("False", "NoPrimary", "no member accepts writes", {"withoutCause": True})
ROWS = [
    row(cluster("fine", **HEALTHY)),
    row(cluster("old", team="payments", version="14", **HEALTHY)),
    row(cluster("lost", **{**HEALTHY, "Ready": LOST})),
    row(cluster("a-typo", **{**HEALTHY, "ConfigurationValid": ("False", "Invalid", "spec.volume.size: is required")})),
    row(cluster("b-typo", **{**HEALTHY, "ConfigurationValid": ("False", "Invalid", "spec.volume.size: is required")})),
    row(cluster("limps", **{**HEALTHY, "Degraded": ("True", "MembersUnhealthy", "limps-1 does not follow")})),
    row(cluster("new", Ready=LOST, Progressing=("True", "Creating", "the first member starts"))),
    row(cluster("unseen")),
]


def summaries(rows: list[Row], *, needing: bool) -> list[str]:
    return [f"{len(it.rows)} {it.health.label}: {it.sentence}" for it in matters(rows, needing_attention=needing)]


def test_a_temporary_clone_has_its_source_and_expiry() -> None:
    metadata = Metadata(name="pr-1", namespace="prod", annotations={CLONE_UNTIL: "2026-03-02T13:00:00+01:00"})
    spec = msgspec.Raw(b'{"clone": {"cluster": "shop"}}')
    found = row(msgspec.structs.replace(cluster("pr-1", **HEALTHY), metadata=metadata, spec=spec))
    assert (found.clone_of, str(found.expires)) == ("shop", "2026-03-02 12:00:00+00:00")


def test_one_cause_is_one_line_and_automatic_work_is_listed_separately() -> None:
    assert summaries(ROWS, needing=True) == [
        "1 failed: no member accepts writes",
        "2 degraded: spec.volume.size: is required",
    ]
    assert summaries(ROWS, needing=False) == [
        "1 degraded: limps-1 does not follow",
        "1 changing: is being created",
        "1 changing: not yet reconciled by an operator",
    ]


@pytest.mark.parametrize(
    ("words", "names"),
    [
        ("", ["lost", "a-typo", "b-typo", "limps", "new", "unseen", "fine", "old"]),
        ("typo", ["a-typo", "b-typo"]),
        ("version:<17", ["old"]),
        ("team:payments status:healthy", ["old"]),
        ("status:not-ok version:>=17 typo", ["a-typo", "b-typo"]),
        ("status:ok", ["fine", "old"]),
        ("version:<nonsense", []),
    ],
)
def test_search(words: str, names: list[str]) -> None:
    assert [found.name for found in search(ROWS, words)] == names


def test_the_fleet_is_grouped_by_team() -> None:
    assert {team: len(rows) for team, rows in by_team(ROWS).items()} == {"acid": 7, "payments": 1}


HELD = "PostgreSQL 17 → 18 is held back: an upgrade failed. To fix: remove the annotation"
WINDOW = "recreate Pod/x-0 is held back: the next maintenance window opens on Sun 2026-12-27 at 02:00 UTC"


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ({"Ready": ("False", "Hibernated", "the cluster sleeps")}, ("hibernated", False)),
        ({"Ready": ("False", "NoInstances", "spec.numberOfInstances is 0")}, ("hibernated", False)),
        ({"Progressing": ("True", "Blocked", HELD, STUCK)}, ("degraded", True)),
        ({"Progressing": ("True", "Blocked", WINDOW)}, ("changing", False)),
        ({"DiskSpace": ("False", "Filling", "x-0 has used over 80 % of its volume")}, ("degraded", True)),
        ({"BackupProved": ("False", "NotProved", "the newest base backup is not proved")}, ("degraded", True)),
        ({"InSync": ("False", "Differs", "role contractor is a superuser")}, ("degraded", True)),
        ({"InSync": ("False", "Differs", "work_mem"), "Progressing": ("True", "Updating", "x")}, ("changing", False)),
        ({"Dumped": ("False", "DumpFailed", "that of 01:00 failed")}, ("degraded", True)),
        ({"Dumped": ("False", "NoDump", "the first logical backup is not finished")}, ("healthy", False)),
        ({"Ready": ("False", "NoPrimary", "PostgreSQL does not start: no such library", STUCK)}, ("failed", True)),
        (
            {"Degraded": ("True", "MembersUnhealthy", "x-1 (PostgreSQL does not start: full)", STUCK)},
            ("degraded", True),
        ),
    ],
)
def test_health_and_who_has_to_act(condition: dict[str, Condition], expected: tuple[str, bool]) -> None:
    found = row(cluster("x", **{**HEALTHY, **condition}))
    assert (found.health.label, found.needs_attention) == expected


@pytest.mark.parametrize(
    "why",
    [
        "no member takes writes; PostgreSQL does not start: no such library",
        "no member takes writes; container postgres: CrashLoopBackOff: the clone cannot be made: no backup",
    ],
)
def test_a_new_cluster_that_cannot_start_needs_action(why: str) -> None:
    found = row(cluster("x", Ready=("False", "NoPrimary", why, STUCK), Progressing=("True", "Creating", "")))
    assert (found.health.label, found.needs_attention) == ("degraded", True)


def test_a_hibernated_cluster_is_in_its_desired_state() -> None:
    unknown = ("Unknown", "Unknown", "Patroni is unreachable")
    sleeping = row(cluster("asleep", Ready=("False", "Hibernated", "the cluster sleeps"), Paused=unknown))
    assert not matters([sleeping], needing_attention=False)
    assert not search([sleeping], "status:not-ok")
    assert search([sleeping], "status:hibernated")
