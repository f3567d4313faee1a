"""How GitOps tools see a cluster, over a sequence of passes that each read the status of the previous one."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

import msgspec
import pytest

from pgherd.errors import Fault, ManifestError
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.plan.plan import Blocked, Plan, Section
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.plan.steps import PatchDynamicConfiguration, Wait
from pgjobs.member_settings import settings_digest
from tests.pgherd.plan.statuses import CHANGE, NOW, account, told
from tests.pgherd.plan.worlds import CRASHING, KEY, LEADER, PREVIOUS, REPLICA, STARTING, One, decoded, make_cluster
from tests.support.kube.argo_cd import assess
from tests.support.kube.operation_objects import operation

PULL = CRASHING.but(message="Back-off pulling image")
COPYING = REPLICA.but(state="creating replica")
SILENT = One(role="", label="")


def timeless(status: dict[str, Any]) -> dict[str, Any]:
    return {**status, "conditions": [{**one, "lastTransitionTime": ""} for one in status.get("conditions", ())]}


@dataclass
class Life:
    """A cluster's stored status and the operator's clock."""

    status: dict[str, Any] = field(default_factory=dict)
    generation: int = 1
    now: datetime = field(default_factory=lambda: datetime.fromisoformat(NOW))

    def facts(self, *members: One, **around: Any) -> StatusFacts:
        return account(members, previous=self.status, generation=self.generation, **around)

    def write(self, facts: StatusFacts, after: int = 0) -> str:
        """Run a pass ``after`` some seconds. Return the summary, the conditions of kstatus, and Argo CD's verdict."""
        self.now += timedelta(seconds=after)
        before, self.status = self.status, derive_status(facts, self.now.strftime("%Y-%m-%dT%H:%M:%SZ"))
        assert self.status == before or timeless(self.status) != timeless(before), "time alone changes no status"
        true = [one["type"] for one in self.status["conditions"] if one["status"] == "True"]
        kstatus = [kind for kind in true if kind in ("Reconciling", "Stalled")]
        return " ".join((self.status["PostgresClusterStatus"], *kstatus, assess(self.resource)[0]))

    def see(self, *members: One, after: int = 0, **around: Any) -> str:
        return self.write(self.facts(*members, **around), after)

    def hold(self, concern: str, blocked: Blocked, after: int = 0) -> str:
        plan = Plan(KEY, (Section(concern, blocked=(blocked,)),))
        return self.write(replace(self.facts(LEADER, REPLICA), plan=plan), after)

    @property
    def resource(self) -> dict[str, Any]:
        metadata = {"name": KEY.name, "uid": "1", "resourceVersion": "1", "generation": self.generation}
        return {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": metadata, "status": self.status}


HEALTHY, UPDATING = "Running Healthy", "Updating Reconciling Progressing"


@pytest.fixture
def life() -> Life:
    """A cluster of two that has been created."""
    made = Life()
    assert made.see(STARTING, STARTING) == "Creating Reconciling Progressing"
    assert made.see(LEADER, REPLICA, after=900) == HEALTHY
    return made


def test_a_change_progresses_from_its_write_until_the_last_member_is_back(life: Life) -> None:
    life.generation = 2
    assert assess(life.resource) == ("Progressing", "The operator has not processed the manifest yet")
    assert life.see(LEADER, REPLICA, **CHANGE) == UPDATING
    assert life.see(LEADER, STARTING, after=300) == UPDATING
    assert life.status["rolledOutGeneration"] == 1
    assert life.see(LEADER, REPLICA) == HEALTHY
    assert life.status["rolledOutGeneration"] == 2


def test_an_error_fails_a_change_once_it_has_lasted(life: Life) -> None:
    life.generation = 2
    assert life.see(LEADER, STARTING) == UPDATING
    assert life.see(LEADER, PULL, after=300) == UPDATING
    assert life.see(LEADER, PULL, after=59) == UPDATING
    assert life.see(LEADER, PULL, after=1) == "UpdateFailed Stalled Degraded"
    assert "Back-off pulling image" in assess(life.resource)[1]
    failed = life.status
    life.see(LEADER, PULL, after=15)
    assert life.status == failed
    assert life.see(LEADER, SILENT) == "UpdateFailed Stalled Degraded", "the container runs between two crashes"
    assert life.see(LEADER, REPLICA) == HEALTHY


def test_a_correction_is_not_judged_by_the_failure_that_it_corrects(life: Life) -> None:
    life.see(LEADER, CRASHING)
    assert life.see(LEADER, CRASHING, after=60) == "SyncFailed Stalled Degraded"
    life.generation = 2
    assert life.see(LEADER, CRASHING, after=600, **CHANGE) == UPDATING


def test_a_new_cluster_that_keeps_crashing_fails() -> None:
    life = Life()
    assert life.see(CRASHING) == life.see(SILENT, after=40) == "Creating Reconciling Progressing"
    assert life.see(CRASHING, after=20) == life.see(SILENT) == "CreateFailed Stalled Degraded"


def test_an_invalid_manifest_fails_at_once(life: Life) -> None:
    life.generation = 2
    facts = life.facts(LEADER, REPLICA)
    fault = ManifestError("postgresql pg-demo/acid-demo", [Fault("spec.volume.size", "is no quantity")])
    broken = replace(facts, observed=replace(facts.observed, manifest=fault), plan=Plan(KEY), desired=None)
    assert life.write(broken) == "UpdateFailed Stalled Degraded"
    assert life.write(replace(broken, previous=life.status), after=15) == "UpdateFailed Stalled Degraded"
    assert assess(life.resource)[1] == "spec.volume.size: is no quantity"


def test_a_member_without_an_error_gets_ten_minutes_and_a_copy_has_no_limit(life: Life) -> None:
    recovering = "Running Reconciling Progressing"
    assert life.see(LEADER, COPYING) == life.see(LEADER, COPYING, after=7200) == recovering
    assert life.see(LEADER, STARTING) == life.see(LEADER, STARTING, after=599) == recovering
    assert life.see(LEADER, STARTING, after=1) == "SyncFailed Stalled Degraded"


@pytest.mark.parametrize("silence", [{"lost": True}, {"silent_for": 45.0}], ids=str)
def test_a_silent_node_gets_ten_minutes_to_reboot(life: Life, silence: dict[str, Any]) -> None:
    def see(after: int) -> str:
        facts = life.facts(LEADER, REPLICA.but(answers=False))
        leader, replica = facts.observed.instances
        observed = replace(facts.observed, instances=(leader, replace(replica, **silence)))
        return life.write(replace(facts, observed=observed), after)

    assert see(0) == see(599) == "Running Reconciling Progressing"
    assert see(1) == "SyncFailed Stalled Degraded"


def test_a_parameter_that_is_held_back_fails_the_change(life: Life) -> None:
    def see(after: int) -> str:
        around = {
            name: {"postgresql": {"version": "18", "parameters": {"work_mem": value}}}
            for name, value in (("was", "16MB"), ("spec", "banana"))
        }
        context = make_cluster([LEADER, REPLICA], **around).context
        return life.write(replace(life.facts(LEADER, REPLICA, **around), context=context), after)

    assert see(0) == see(3600) == HEALTHY, "an earlier operator has reported this generation as rolled out"
    life.generation = 2
    assert see(0) == "Running Reconciling Progressing"
    assert see(60) == "Running Stalled Degraded"
    assert "spec.postgresql.parameters.work_mem" in assess(life.resource)[1]
    assert life.status["rolledOutGeneration"] == 1


def test_a_cluster_that_takes_no_writes_is_not_running(life: Life) -> None:
    assert life.see(REPLICA, REPLICA) == "SyncFailed Reconciling Degraded"
    assert life.see(CRASHING) == "SyncFailed Reconciling Degraded"
    assert assess(life.resource)[1].startswith("no member accepts writes; acid-demo-0 is not healthy (container ")
    assert life.see(LEADER) == HEALTHY


def test_a_rolling_update_for_the_operator_is_updating_but_still_needs_its_slot(life: Life) -> None:
    assert life.see(LEADER, REPLICA.but(template=PREVIOUS)) == UPDATING
    assert life.see(LEADER, STARTING) == UPDATING
    stored = decoded(msgspec.to_builtins(life.resource))
    assert isinstance(stored, PostgresqlResource)
    assert not stored.is_changing
    assert life.see(LEADER, REPLICA) == HEALTHY


def test_a_change_that_waits_for_its_window_is_not_done(life: Life) -> None:
    window = Blocked("recreate Pod/acid-demo-1", "the next maintenance window opens on Sunday", seconds=9e4)
    assert life.hold("rolling update", window) == HEALTHY, "the manifest has been rolled out"
    life.generation = 2
    waiting = "Running Reconciling Progressing"
    assert life.hold("rolling update", window) == life.hold("rolling update", window, after=86400) == waiting
    assert life.see(LEADER, REPLICA, **CHANGE) == UPDATING


def test_a_change_that_cannot_be_carried_out_fails(life: Life) -> None:
    life.generation = 2
    shrink = Blocked("shrink the volume", "volumes only grow")
    assert life.hold("volumes", shrink) == "Running Reconciling Progressing"
    assert life.hold("volumes", shrink, after=60) == "Running Stalled Degraded"
    life.generation = 3
    refused = Blocked("the new pod template", "the image failed the image check", alarm=True)
    assert life.hold("template check", refused) == "UpdateFailed Stalled Degraded"
    assert life.hold("template check", refused, after=15) == "UpdateFailed Stalled Degraded"
    assert life.hold("volumes", shrink) == "Running Reconciling Progressing", "the next problem gets its own time"


def test_a_grant_on_a_table_that_the_application_will_create_delays_nothing(life: Life) -> None:
    life.generation = 2
    assert life.hold("grants", Blocked("grant on orders", "it does not exist", seconds=10)) == HEALTHY


def test_an_operator_update_does_not_fail_a_change_that_was_already_held_back() -> None:
    life = Life({"PostgresClusterStatus": "Running", "observedGeneration": 1})
    shrink = Blocked("shrink the volume", "volumes only grow")
    assert life.hold("volumes", shrink) == life.hold("volumes", shrink, after=3600) == HEALTHY


def test_a_hibernated_cluster_is_healthy(life: Life) -> None:
    life.generation = 2
    assert life.see(spec={"numberOfInstances": 0}) == HEALTHY


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        ({"observedGeneration": 0}, "Progressing"),
        ({"PostgresClusterStatus": "Running", "observedGeneration": 0}, "Healthy"),
        ({"PostgresClusterStatus": "Updating"}, "Progressing"),
        ({"PostgresClusterStatus": "SyncFailed"}, "Degraded"),
        ("Running", "Healthy"),
    ],
)
def test_argo_cd_also_reads_the_status_of_the_zalando_operator(status: Any, expected: str) -> None:
    assert assess({**Life().resource, "status": status})[0] == expected


@pytest.mark.parametrize(
    ("phase", "expected"),
    [("", "Progressing"), ("Running", "Progressing"), ("Succeeded", "Healthy"), ("Failed", "Degraded")],
)
def test_argo_cd_shows_the_phase_of_an_operation(phase: str, expected: str) -> None:
    assert assess(operation("Restore", status={"phase": phase} if phase else None))[0] == expected


def test_the_status_has_the_facts_for_the_columns(life: Life) -> None:
    def columns() -> tuple[Any, ...]:
        return tuple(life.status[name] for name in ("readyMembers", "primary", "runningVersion"))

    life.see(CRASHING, LEADER.but(version="17"), spec={"postgresql": {"version": "18"}})
    assert columns() == (1, "acid-demo-1", "17")
    life.see(CRASHING, CRASHING)
    assert columns() == (0, "", "")
    life.see(LEADER, REPLICA, patroni="no route to host")
    assert columns()[:2] == (2, "acid-demo-0")


def test_a_partial_failure_is_not_described_as_work_that_has_not_begun() -> None:
    facts = Life().facts(LEADER, catalogs=Catalogs(server_version=180000))
    failure = f"{facts.plan.effects[-1].describe()}: not available"
    facts = replace(facts, failed_steps=[(facts.plan.effects[-1], failure)])
    status = derive_status(replace(facts, failures=["apply Service/acid-demo: refused", failure]), NOW)
    assert told(status)["Ready"] == f"False DatabasesPending: roles and databases are incomplete: {failure}"


def test_a_failure_ends_if_the_new_cluster_is_to_have_no_members() -> None:
    life = Life()
    life.see(CRASHING, spec={"numberOfInstances": 0})
    assert life.see(spec={"numberOfInstances": 0}) == HEALTHY


def test_a_failed_change_of_the_operators_configuration_is_stalled(life: Life) -> None:
    refused = Blocked("the new pod template", "the image failed the image check", alarm=True, needs_user=True)
    assert life.hold("template check", refused) == "SyncFailed Stalled Degraded"
    assert told(life.status)["RolledOut"] == f"False Blocked: {refused}"
    assert life.see(LEADER, REPLICA) == HEALTHY


@pytest.mark.parametrize("generation", [1, 2], ids=["configuration", "manifest"])
@pytest.mark.parametrize(
    ("concern", "blocked", "verdict"),
    [
        ("rolling update", Blocked("a restart", "Sunday", seconds=9e4, awaits_window=True), "False Blocked"),
        ("volumes", Blocked("shrink the volume", "volumes only grow", needs_user=True), "False Blocked"),
        ("rolling update", Blocked("a restart", "other clusters go first"), "False Updating"),
        ("grants", Blocked("grant on orders", "it does not exist", needs_user=True), "True AsWanted"),
    ],
)
def test_rolled_out_tells_at_once_whether_waiting_helps(
    life: Life, generation: int, concern: str, blocked: Blocked, verdict: str
) -> None:
    life.generation = generation
    life.hold(concern, blocked)
    assert told(life.status)["RolledOut"].partition(":")[0] == verdict


@pytest.mark.parametrize(
    ("concern", "verdict"),
    [
        *((one, "False Updating: soon") for one in ("pods", "template check", "WAL volume", "resize")),
        *((one, "False Updating: soon") for one in ("restarts", "rolling update", "poolers")),
        ("operations", "True AsWanted"),
    ],
)
def test_a_change_of_the_operators_configuration_goes_on_between_its_steps(
    life: Life, concern: str, verdict: str
) -> None:
    section = Section(concern, (Wait(reason="soon", seconds=5),))
    life.write(replace(life.facts(LEADER, REPLICA), plan=Plan(KEY, (section,))))
    assert told(life.status)["RolledOut"] == verdict


def test_a_change_ends_only_when_each_member_has_loaded_it(life: Life) -> None:
    life.generation = 2
    digest = settings_digest(life.facts(LEADER, REPLICA).observed.dynamic)
    leader, late = LEADER.but(tags={"loaded": digest}), REPLICA.but(tags={"loaded": "earlier"})
    assert life.see(leader, late) == life.see(leader, late, after=3600) == "Updating Reconciling Progressing"
    assert told(life.status)["RolledOut"] == "False Updating: waiting for acid-demo-1 to load the new configuration"
    assert life.status["rolledOutGeneration"] == 1
    assert life.see(leader, REPLICA.but(tags={"loaded": digest})) == HEALTHY
    assert (told(life.status)["RolledOut"], life.status["rolledOutGeneration"]) == ("True AsWanted", 2)
    assert life.see(leader, late) == HEALTHY, "a change of the operator's configuration has no generation"
    assert told(life.status)["RolledOut"].startswith("False Updating")


def test_the_digest_of_settings_compares_as_patroni_does() -> None:
    def digest(**parameters: object) -> str:
        return settings_digest({"postgresql": {"parameters": parameters}})

    assert digest(a=1, b="2") == digest(b=2, a="1") != digest(a=1, b=3)


def test_without_reports_a_parameter_is_rolled_out_after_patronis_next_loop(life: Life) -> None:
    patch = {"postgresql": {"parameters": {"max_connections": 150}}}
    steps = (PatchDynamicConfiguration(reason="", cluster="", patch=patch, addresses=()), Wait(reason="", seconds=12))
    life.generation = 2
    life.write(replace(life.facts(LEADER, REPLICA), plan=Plan(KEY, (Section("configuration", steps),))))
    life.see(LEADER, REPLICA, after=11)
    assert told(life.status)["RolledOut"] == "False Updating: waiting for the members to load the new configuration"
    life.see(LEADER, REPLICA, after=1)
    assert told(life.status)["RolledOut"] == "True AsWanted"
