"""Secret, database and pods agree on the passwords that pods log in with; no role stays locked out."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from pgherd.desired.replicas import replica_count
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.verifiers import Verifier
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import LoginRefused, Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.plan.steps import PatchObject, SetSuperuserPassword
from pgherd.planning.passes import superuser_address
from pgjobs.keys import ROLLING_UPDATE_FLAG, ROLLING_UPDATE_REASON
from tests.pgherd.controllers.told import events_of
from tests.pgherd.desired.golden.files import PASSWORD
from tests.pgherd.plan.worlds import LEADER, REPLICA, TERMINATING, One, effects, lines, make_cluster

SUPERUSER = "Secret/postgres.acid-demo.credentials.postgresql.acid.zalan.do"
REFUSED = LoginRefused("database postgres@10.0.0.0:5432/postgres: login refused: password authentication failed")
SCRAM = Verifier(f"SCRAM-SHA-256$4096:AAAA${'A' * 44}:{'A' * 44}")
FLAGS = [f"ask for a rolling update on Pod/acid-demo-{ordinal}" for ordinal in (0, 1)]


def refused(*members: One, because: Unknown = REFUSED, **around: Any) -> tuple[Cluster, Plan]:
    seen = make_cluster(list(members) or [LEADER, REPLICA], **around)
    seen = replace(seen, observed=replace(seen.observed, catalogs=because))
    return seen, plan_cluster(seen)


def test_a_refused_superuser_gets_the_password_of_the_secret_and_pods_restart_with_it() -> None:
    seen, made = refused()
    assert effects(made) == ["set the password of role/postgres in Pod/acid-demo-0", *FLAGS]
    step = next(step for step in made.steps if isinstance(step, SetSuperuserPassword))
    assert (step.uid, step.password, step.method) == ("uid-of-acid-demo-0", Secret(PASSWORD), "scram-sha-256")
    assert PASSWORD not in repr(made)
    assert made.wait == 10.0
    assert events_of(made) == [
        "Normal Update set the password of role/postgres in Pod/acid-demo-0: the database refuses the password in its "
        "Secret, which was lost or changed"
    ]
    # The pods that were seen, and no others of the same name.
    marks = [step for step in made.steps if isinstance(step, PatchObject)]
    assert [mark.uid for mark in marks] == ["uid-of-acid-demo-0", "uid-of-acid-demo-1"]
    assert marks[0].patch["metadata"]["annotations"] == {
        ROLLING_UPDATE_FLAG: "true",
        ROLLING_UPDATE_REASON: "it was started with another password of role postgres",
    }
    status = derive_status(StatusFacts(seen.observed, made, replica_count(seen.context)), "2026-03-02T12:00:00Z")
    assert "login refused" not in str(status)


def test_flagged_or_terminating_pods_are_left_alone() -> None:
    _, made = refused(LEADER.but(flagged=True), REPLICA, TERMINATING)
    assert effects(made, "pod logins") == ["set the password of role/postgres in Pod/acid-demo-0", FLAGS[1]]


@pytest.mark.parametrize("because", [Unknown("no route"), Unknown("login refused: no pg_hba.conf entry")], ids=str)
def test_any_other_reason_sets_no_password(because: Unknown) -> None:
    _, made = refused(because=because)
    assert effects(made) == []


def test_a_rotated_superuser_is_a_role_of_its_own() -> None:
    seen = make_cluster([LEADER])
    credentials = {**seen.context.credentials, "postgres": replace(seen.context.credentials["postgres"], username="p9")}
    seen = replace(
        seen,
        context=replace(seen.context, credentials=credentials),
        observed=replace(seen.observed, catalogs=REFUSED),
    )
    assert effects(plan_cluster(seen)) == []


def test_a_lost_secret_is_created_first_and_no_unsaved_password_is_used() -> None:
    seen = make_cluster([LEADER, REPLICA], without=[SUPERUSER])
    assert superuser_address(seen.observed, seen.context) is None
    assert effects(plan_cluster(seen)) == [f"create {SUPERUSER}"]
    known = make_cluster([LEADER, REPLICA])
    assert superuser_address(known.observed, known.context) is not None


def replication(password: str | None, members: Sequence[One] = (LEADER, REPLICA), **more: Any) -> list[str]:
    """Return a cluster whose database has ``password`` for ``standby``."""
    found = {"postgres": PASSWORD, "standby": password}
    known = {
        name: RoleFacts(
            name,
            frozenset({"LOGIN", "INHERIT", "SUPERUSER", "REPLICATION"}),
            verifier=None if text is None else SCRAM,
            password_fits=text == PASSWORD,
        )
        for name, text in found.items()
    }
    seen = make_cluster(list(members))
    catalogs = Catalogs(server_version=180000, roles=known, databases={}, **more)
    return lines(plan_cluster(replace(seen, observed=replace(seen.observed, catalogs=catalogs))))


@pytest.mark.parametrize("password", ["former", None])
def test_pods_are_marked_before_the_password_that_they_replicate_with_changes(password: str | None) -> None:
    why = "its password is not the one in its Secret" if password else "it has no password"
    marked = "it was started with another password of role standby"
    assert replication(password) == [*(f"{flag} ({marked})" for flag in FLAGS), f"alter role/standby: password ({why})"]


def test_no_pod_is_recreated_before_the_database_has_the_password_that_it_starts_with() -> None:
    """PostgreSQL may refuse the change, and the replicas would then fail one by one."""
    marked = [LEADER.but(flagged=True), REPLICA.but(flagged=True)]
    assert any(
        "recreate Pod/acid-demo-1" in line and "is held back: a new pod could not log in" in line
        for line in replication("former", marked)
    )
    assert any(line.startswith("recreate Pod/acid-demo-1 ") for line in replication(PASSWORD, marked))


def secret(role: str, *written: str, created: str = "2026-03-02T10:00:00Z") -> dict[str, Any]:
    """Return a role's Secret that had one manager for each time in ``written``."""
    entries = [
        {"manager": f"editor-{time}", "operation": "Update", "time": time, "fieldsV1": {"f:data": {}}}
        for time in written
    ]
    name = SUPERUSER.removeprefix("Secret/").replace("postgres", role, 1)
    metadata = {"name": name, "creationTimestamp": created, "managedFields": entries}
    return {"kind": "Secret", "metadata": metadata, "data": {"password": b64encode(PASSWORD.encode()).decode()}}


EARLY, BETWEEN, LATE = "2026-03-02T10:00:00Z", "2026-03-02T11:15:00Z", "2026-03-02T11:45:00Z"
YOUNGER = REPLICA.but(started="2026-03-02T11:30:00Z")


@pytest.mark.parametrize(
    ("stored", "flags"),
    [
        (secret("postgres", EARLY), []),
        (secret("postgres", LEADER.started), []),
        (secret("postgres", BETWEEN, EARLY), FLAGS[:1]),
        (secret("postgres", EARLY, LATE), FLAGS),
        (secret("postgres", EARLY, created=LATE), FLAGS),
        (secret("postgres"), FLAGS),
    ],
    ids=["unchanged", "created together", "one pod is newer", "edited", "restored", "unknown"],
)
def test_only_pods_that_may_be_older_than_the_password_restart(stored: dict[str, Any], flags: list[str]) -> None:
    _, made = refused(LEADER, YOUNGER, extra=[stored])
    assert effects(made, "pod logins") == ["set the password of role/postgres in Pod/acid-demo-0", *flags]


def test_an_unchanged_secret_does_not_hide_the_change_of_the_other_one() -> None:
    seen = make_cluster([LEADER, REPLICA], extra=[secret("postgres", EARLY), secret("standby", LATE)])
    attributes = frozenset({"LOGIN", "INHERIT", "SUPERUSER", "REPLICATION"})
    known = {name: RoleFacts(name, attributes, verifier=SCRAM, password_fits=False) for name in ("postgres", "standby")}
    catalogs = Catalogs(server_version=180000, roles=known, databases={})
    made = plan_cluster(replace(seen, observed=replace(seen.observed, catalogs=catalogs)))
    marked = "it was started with another password of role standby"
    assert lines(made, "pod logins")[:2] == [f"{flag} ({marked})" for flag in FLAGS]


def test_a_matching_password_marks_nothing() -> None:
    assert replication(PASSWORD) == []
