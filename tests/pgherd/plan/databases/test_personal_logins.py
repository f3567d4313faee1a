"""Responses to requests for a personal login. It is 2 March 2026, noon."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.databases.catalogs import Catalogs, Membership, RoleFacts
from pgherd.facts.databases.verifiers import Verifier
from pgherd.facts.objects.logins import PendingLogin, login_role
from pgherd.facts.objects.teams import AdditionalTeams, Teams
from pgherd.facts.secret import Secret
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.worlds import LEADER, lines, make_cluster

TEXT = f"SCRAM-SHA-256$4096:{'A' * 22}==${'A' * 43}=:{'B' * 43}="
ADMIN = RoleFacts("admin", frozenset())
ANN = PendingLogin("r1", "7", "ann", Secret(TEXT), "2026-03-02T11:59:30Z", allowed=True, edits=False)
TEAMS = {"enable_postgres_team_crd": True}


def answers(*asked: PendingLogin, roles: tuple[RoleFacts, ...] = (), team: str = "acid", **around: Any) -> list[str]:
    cluster = make_cluster([LEADER], **around)
    catalogs = Catalogs(180000, {role.name: role for role in (ADMIN, *roles)})
    teams = Teams(AdditionalTeams(members={team: ("ann",)}))
    observed = replace(cluster.observed, logins=asked, catalogs=catalogs, teams=teams)
    context = replace(cluster.context, teams=teams)
    return lines(plan_cluster(replace(cluster, observed=observed, context=context)), "personal logins")


@pytest.mark.parametrize(
    ("edits", "options", "rights"),
    [
        (False, {}, ""),
        (True, {}, ", as member of role/admin"),
        (False, TEAMS, ", as member of role/admin"),
        (False, {**TEAMS, "enable_team_superuser": True}, ", as superuser"),
    ],
    ids=str,
)
def test_rights_follow_from_the_teams_or_from_those_on_the_manifest(
    edits: bool, options: dict[str, Any], rights: str
) -> None:
    assert answers(replace(ANN, edits=edits), options=options) == [
        f"let role/login:ann log in until 2026-03-02T12:59:30Z{rights} (ann asks for a login, and Kubernetes allows it)"
    ]


def test_approval_follows_once_the_database_has_the_verifier() -> None:
    known = RoleFacts("login:ann", frozenset({"LOGIN"}), Verifier(TEXT))
    said = "login:ann may log in until 2026-03-02T12:59:30Z; in no team: ask for roles that you need"
    assert answers(ANN, roles=(known,)) == [f"answer ann: Approved on CertificateSigningRequest/r1 ({said})"]


@pytest.mark.parametrize(
    ("role", "said"),
    [
        ("admin", "; with a team member's rights, because ann may edit the manifest"),
        ("", "; without a team member's rights, because the option team_admin_role is empty"),
        ("boss", "; without a team member's rights, because the role boss of team_admin_role does not exist"),
    ],
)
def test_approval_announces_only_rights_that_were_given(role: str, said: str) -> None:
    known = RoleFacts("login:ann", frozenset({"LOGIN"}), Verifier(TEXT))
    (answer,) = answers(replace(ANN, edits=True), roles=(known,), options={"team_admin_role": role})
    assert said in answer


@pytest.mark.parametrize(
    ("asked", "why"),
    [
        (
            replace(ANN, allowed=False),
            "ann may not create postgresqls/login for pg-demo/acid-demo; a Role has to allow it",
        ),
        (replace(ANN, created="2026-03-02T10:59:00Z"), "the request is too old; ask again"),
        (replace(ANN, created=""), "the request is too old; ask again"),
        (replace(ANN, user="a\0"), "the user name is not a valid role name"),
    ],
    ids=str,
)
def test_a_refusal_gives_the_reason(asked: PendingLogin, why: str) -> None:
    assert answers(asked) == [f"answer {asked.user}: Denied on CertificateSigningRequest/r1 ({why})"]


def test_of_two_requests_the_newer_counts() -> None:
    first, second = answers(replace(ANN, request="r2", resource_version="10"), ANN)
    assert first.startswith("let role/login:ann log in")
    assert second.endswith("(superseded by a newer request from the same user)")


def test_leaving_the_team_revokes_admin() -> None:
    previous = RoleFacts(
        "login:ann", frozenset({"LOGIN", "SUPERUSER"}), member_of=(Membership("admin"), Membership("own"))
    )
    cluster = make_cluster([LEADER])
    observed = replace(
        cluster.observed, logins=(ANN,), catalogs=Catalogs(180000, {"admin": ADMIN, "login:ann": previous})
    )
    (step,) = (step for step in plan_cluster(replace(cluster, observed=observed)).steps if "login:ann" in step.subject)
    assert (step.superuser, step.group, step.taken) == (False, "", "admin")  # type: ignore[attr-defined]


def test_long_names_stay_apart() -> None:
    names = {login_role(f"system:serviceaccount:{'n' * 50}:{number}") for number in range(9)}
    assert len(names) == 9
    assert all(len(name) <= 63 for name in names)
    assert login_role("é" * 60).startswith("login:é")
