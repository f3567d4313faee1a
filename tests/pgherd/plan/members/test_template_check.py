"""Members get a new image or new options only after a separate pod has tried them."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from pgherd.client.recovery.restore import beside
from pgherd.facts.unknown import Unknown
from pgherd.forecast.effects import take_effect
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.plan.check_steps import CheckTemplate
from pgherd.plan.comparison.template import images
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import PatchObject
from pgherd.plan.warnings.images import image_warnings
from pgjobs.image_needs import ARCHIVE_VARIABLE, Need, Needs
from pgjobs.keys import CHECK_OVERRIDE, CHECK_RESULT, MISSING_FILES
from pgjobs.member_settings import KNOWS_TAG
from pgjobs.older_servers import TAG
from pgjobs.sort_order import Collation, SortOrder
from tests.pgherd.desired.contexts import manifest
from tests.pgherd.plan.template_checks import (
    CHECK,
    CHECKING,
    DELETE,
    HELD,
    NO_IMAGE,
    PASSED,
    UPGRADED,
    check,
    told,
    world,
)
from tests.pgherd.plan.worlds import (
    CRASHING,
    LEADER,
    REPLICA,
    STARTING,
    One,
    decoded,
    effects,
    make_cluster,
    written_manifest,
)

NEW: dict[str, Any] = {"dockerImage": "new:2"}
OLD: dict[str, Any] = {"dockerImage": "old:1"}
APPLY, NOTE = "apply StatefulSet/acid-demo", f"note {CHECK_RESULT} on postgresql/acid-demo"
LACKS = {"terminated": {"exitCode": 1, "message": "the image has no PostgreSQL 18, only 19"}}
UNREAD = f"{HELD}its check waits until the databases can be read"
UNCOMPARED = "may sort text differently, and cannot be checked"
KILLED = {"terminated": {"exitCode": 137}}
RECORDING = LEADER.but(tags={TAG: "18.6"})
UNRECORDED = SortOrder("shop", Collation("default", "c", "en_US.utf8", "", is_utf8=True), "0a", is_new=True)
RECORDED = replace(UNRECORDED, is_recorded=True)


def image(made: World) -> str:
    return images(made.cluster.statefulset)["postgres"]


def warnings(made: World) -> str:
    return "; ".join(warning.message for warning in image_warnings(made.observed, made.context))


def note(made: World) -> None:
    """Write the record, as the pass does."""
    for step in plan_cluster(made.cluster).effects:
        if isinstance(step, PatchObject) and step.describe() == NOTE:
            take_effect(made, step)


def check_pod(made: World) -> dict[str, Any]:
    (step,) = (step for step in plan_cluster(made.cluster).effects if isinstance(step, CheckTemplate))
    return step.pods[-1]


def annotate(made: World, value: str) -> None:
    resource = made.observed.resource
    assert resource is not None
    metadata = msgspec.structs.replace(
        resource.metadata, annotations={**resource.metadata.annotations, CHECK_OVERRIDE: value}
    )
    made.observed = replace(made.observed, resource=msgspec.structs.replace(resource, metadata=metadata))


def become(made: World, *members: One) -> None:
    """Replace all pods, including that of the check."""
    other = make_cluster(members, spec=OLD).observed
    children = {**made.observed.children, "Pod": other.children.get("Pod", {})}
    made.observed = replace(made.observed, children=children, instances=other.instances, patroni=other.patroni)


def kinds(made: World) -> list[str]:
    """Run the passes of the next few minutes, in which no pod changes on its own, and return the kinds of steps."""
    steps = []
    for _ in range(4):
        for step in plan_cluster(made.cluster).effects:
            take_effect(made, step)
            steps.append(type(getattr(step, "step", step)).__name__)
    return steps


def refused(spec: dict[str, Any] = NEW, **around: Any) -> World:
    made = world(spec, was=OLD | {"numberOfInstances": 1}, **around)
    check(made, LACKS)
    note(made)
    return made


def test_a_new_image_is_checked_before_the_only_member_is_replaced() -> None:
    ahead = until_settled(world(NEW, was=OLD))
    assert [item.step.describe() for item in ahead.steps] == [CHECK, APPLY, DELETE, "recreate Pod/acid-demo-0"]


@pytest.mark.parametrize(("state", "reason"), [(LACKS, "the image has no PostgreSQL 18"), (NO_IMAGE, "ErrImagePull")])
def test_a_refused_image_changes_nothing(state: dict[str, Any], reason: str) -> None:
    made = world(NEW, was=OLD)
    check(made, state)
    note(made)
    (held,) = told(made)
    assert held.startswith(f"{HELD}the image new:2 failed the image check: {reason}")
    assert plan_cluster(made.cluster).blocked[0].alarm
    assert plan_cluster(made.cluster).blocked[0].needs_user
    assert image(made) == "old:1"
    made.manifest = world(OLD).manifest
    assert told(made) == [DELETE, NOTE]


def test_the_back_off_of_a_pull_does_not_change_the_status() -> None:
    made = world(NEW, was=OLD)
    pod = check_pod(made)
    check(made, NO_IMAGE)
    note(made)
    before = told(made)
    state = {"waiting": {"reason": "ImagePullBackOff", "message": "Back-off pulling image"}}
    made.put("Pod", decoded({**pod, "status": {"containerStatuses": [{"name": "check", "state": state}]}}))
    assert told(made) == before
    assert pod["metadata"]["ownerReferences"][0]["controller"], "kubectl drain refuses a pod without a controller"


@pytest.mark.parametrize("change", [{"numberOfInstances": 2}, {"hibernated": True}, {"env": [{"name": "A"}]}])
def test_other_changes_proceed_with_the_present_image(change: dict[str, Any]) -> None:
    made = refused(NEW | change)
    assert APPLY in told(made)
    assert image(made) == "old:1"


def test_a_change_of_user_waits_with_the_image_that_it_was_made_for() -> None:
    assert APPLY not in told(refused(NEW | {"spiloRunAsUser": 5}))


@pytest.mark.parametrize("member", [STARTING, CRASHING])
def test_a_refusal_outlives_its_pod_and_the_only_member(member: One) -> None:
    made = refused()
    become(made, member)
    made.now += timedelta(hours=1)
    assert (effects(plan_cluster(made.cluster)), image(made)) == ([], "old:1")
    become(made, LEADER)
    check(made, PASSED)
    assert told(made)[:2] == [NOTE, APPLY]


def test_the_command_in_the_message_applies_one_refused_change() -> None:
    made = refused()
    annotate(made, told(made)[0].rpartition(f"{CHECK_OVERRIDE}=")[2])
    assert image(made) == "new:2"
    assert f"the annotation {CHECK_OVERRIDE} is skip-" in warnings(made)
    made.manifest = world({"dockerImage": "new:3"}).manifest
    assert CHECK in told(made)


def test_a_cluster_that_does_not_start_gets_its_repair_at_once() -> None:
    made = world(NEW, CRASHING, was=OLD)
    assert told(made)[:2] == [NOTE, APPLY]
    assert "no member started" in warnings(made)


def test_a_rolling_update_is_reverted_without_a_check() -> None:
    made = world(OLD, LEADER.but(images={"postgres": "old:1"}), CRASHING, was=NEW)
    assert told(made)[0] == APPLY


def test_a_hibernated_cluster_wakes_with_its_image_and_is_then_checked() -> None:
    asleep = {"hibernated": True, "numberOfInstances": 1}
    cluster = make_cluster([], spec=NEW | asleep, was=OLD | asleep)
    made = World(cluster.observed, written_manifest(cluster), cluster.config, cluster.now)
    assert told(made) == []
    assert warnings(made).startswith("the image new:2: is checked and applied once the cluster runs again")
    made.manifest = world(NEW).manifest
    assert (told(made)[0], image(made)) == (APPLY, "old:1")
    steps = [item.step.describe() for item in until_settled(made).steps]
    assert steps.index(CHECK) < steps.index("recreate Pod/acid-demo-0")
    assert made.observed.instances[0].images == {"postgres": "new:2"}


def test_the_check_waits_for_the_databases_and_then_says_that_they_were_not_read() -> None:
    made = world({"dockerImage": "old:2"}, RECORDING, was=OLD)
    made.observed = replace(made.observed, needs=Unknown("login refused"))
    assert told(made) == [NOTE, "wait", UNREAD]
    note(made)
    made.now += timedelta(minutes=4)
    check(made, {"terminated": {"exitCode": 0, "message": "only files were compared"}})
    until_settled(made)
    assert image(made) == "old:2"
    assert "the databases were not read: login refused; only files were compared" in warnings(made)


@pytest.mark.parametrize(
    ("state", "phase", "minutes"),
    [
        ({"waiting": {"reason": "ContainerCreating"}}, "Pending", 16),
        ({"waiting": {"reason": "CreateContainerConfigError"}}, "Pending", 4),
        ({"terminated": {"exitCode": 137}}, "Failed", 0),
    ],
)
@pytest.mark.parametrize("required", [False, True])
def test_a_pod_without_a_result_holds_nothing_back_unless_required(
    state: dict[str, Any], phase: str, minutes: int, required: bool
) -> None:
    made = world(NEW, was=OLD, metadata={"annotations": {CHECK_OVERRIDE: "require"} if required else {}})
    check(made, state, phase)
    assert image(made) == "old:1"
    made.now += timedelta(minutes=minutes)
    note(made)
    assert image(made) == ("old:1" if required else "new:2")
    assert ("its pod gave no result" in warnings(made)) is not required


def test_the_pod_gets_the_needs_and_the_variables_but_no_credentials() -> None:
    clone = {"cluster": "a", "timestamp": "2026-01-01T00:00:00+00:00", "s3_secret_access_key": "hidden"}
    more = {"clone": clone, "env": [{"name": "ALLOW_NOSSL", "value": "true"}]}
    made = world(NEW | more, UPGRADED, was=OLD | more)
    made.observed = replace(made.observed, needs=Needs((Need("library", "$(a)", "database shop"),)))
    pod = check_pod(made)
    (container,) = pod["spec"]["containers"]
    variables = {one["name"]: one.get("value") for one in container["env"]}
    assert container["args"] == ["18", "17"]
    assert (variables["ALLOW_NOSSL"], json.loads(variables["PGHERD_NEEDS"])[0]["name"]) == ("true", "$$(a)")
    assert not any(word in json.dumps(pod) for word in ("hidden", "secretKeyRef", "persistentVolumeClaim"))


ARCHIVED: dict[str, Any] = {
    "backup": {"destination": "s3://backups", "secretName": "bucket"},
    "additionalVolumes": [
        {"name": "key", "mountPath": "/key", "volumeSource": {"secret": {"secretName": "key"}}},
        {"name": "own", "mountPath": "/own", "volumeSource": {"persistentVolumeClaim": {"claimName": "own"}}},
    ],
    "envFrom": [{"secretRef": {"name": "more"}}],
    "enableServerCertificate": True,
}


def archive_trial(made: World) -> str | None:
    (container,) = check_pod(made)["spec"]["containers"]
    return next((one["value"] for one in container["env"] if one["name"] == ARCHIVE_VARIABLE), None)


def test_a_new_image_gets_the_secrets_of_the_archive_and_no_others() -> None:
    made = world(NEW | ARCHIVED, was=OLD | ARCHIVED)
    pod = check_pod(made)["spec"]
    (container,) = pod["containers"]
    secrets = {one.get("valueFrom", {}).get("secretKeyRef", {}).get("name") for one in container["env"]}
    assert (archive_trial(made), secrets, container["envFrom"]) == ("judge", {None, "bucket"}, ARCHIVED["envFrom"])
    assert [one["name"] for one in pod["volumes"] if "emptyDir" not in one] == ["key"]
    annotate(made, "require")
    assert archive_trial(made) == "require"


def test_a_check_without_a_new_image_reads_no_archive() -> None:
    made = world(ARCHIVED, options={"pam_configuration": "new"}, had={})
    assert (archive_trial(made), "secret" in json.dumps(check_pod(made))) == (None, False)


@pytest.mark.parametrize(("tags", "trial"), [({KNOWS_TAG: True}, "report"), ({}, "judge")], ids=["ours", "Spilo"])
def test_an_archive_that_the_members_cannot_read_either_holds_no_image_back(tags: dict[str, Any], trial: str) -> None:
    made = world(NEW | ARCHIVED, LEADER.but(tags=tags), was=OLD | ARCHIVED)
    status = msgspec.Raw(json.dumps({"conditions": [{"type": "BackedUp", "status": "False"}]}))
    assert made.observed.resource is not None
    made.observed = replace(made.observed, resource=msgspec.structs.replace(made.observed.resource, status=status))
    assert archive_trial(made) == trial


def test_a_standby_cluster_with_its_own_passwords_is_told_to_copy_those_of_its_source() -> None:
    standby = {"standby": {"s3_wal_path": "s3://backups/source"}}
    made = world(NEW | standby, was=OLD | standby)
    made.observed = replace(made.observed, needs=Unknown('password authentication failed for user "postgres"'))
    note(made)
    made.now += timedelta(minutes=4)
    note(made)
    cure = "To fix: copy the passwords of this standby cluster's source into the Secrets postgres.acid-demo.credentials"
    assert cure in told(made)[-1]


@pytest.mark.parametrize("options", [{"etcd_host": "etcd:2379"}, {"pam_configuration": "wrong"}])
def test_the_only_member_keeps_running_with_an_option_that_it_cannot_use(options: dict[str, Any]) -> None:
    made = world({}, options=options, had={})
    assert effects(plan_cluster(made.cluster)) == [CHECK]
    assert CHECKING in told(made)
    check(made, {"terminated": {"exitCode": 1, "message": "it cannot be used"}})
    note(made)
    assert effects(plan_cluster(made.cluster)) == []
    assert "failed the image check: it cannot be used. To fix" in told(made)[0]


def test_an_upgrade_waits_for_the_check_but_not_for_a_refused_image() -> None:
    """An image that has dropped the version of the data is accepted after an upgrade with the present one."""
    made = world(NEW | {"postgresql": {"version": "18"}}, LEADER, REPLICA, was=OLD | {"postgresql": {"version": "17"}})
    made.observed = replace(made.observed, children={**made.observed.children, "PostgresOperation": {}})
    check(made, {"running": {}})
    assert "StartUpgrade" not in kinds(made)
    made.remove("Pod", "", next(name for name in made.observed.children["Pod"] if "-check-" in name))
    check(made, LACKS)
    assert "StartUpgrade" in kinds(made)
    until_settled(made)
    assert (made.observed.server_version, image(made)) == ("18", "new:2")


def test_files_that_the_primary_misses_are_named() -> None:
    made = world({}, LEADER.but(annotations={MISSING_FILES: '{"shop": ["extension postgis 3.5.2"]}'}))
    assert "database shop needs extension postgis 3.5.2; use an image that has them" in warnings(made)


def test_a_copy_gets_the_image_that_the_members_kept() -> None:
    made = refused()
    assert made.observed.resource is not None
    source = manifest(metadata={"annotations": dict(made.observed.resource.metadata.annotations)}, **NEW)
    assert beside(source, "acid-copy")["spec"]["dockerImage"] == OLD["dockerImage"]


def test_old_locales_make_the_check_mandatory() -> None:
    old_locales = {"env": [{"name": "USE_OLD_LOCALES", "value": "true"}]}
    made = world(NEW | old_locales, was=OLD | old_locales)
    check(made, {"running": {}})
    made.now += timedelta(hours=1)
    note(made)
    assert image(made) == "old:1"


def test_the_refusal_of_another_sort_order_says_to_stop_the_writes() -> None:
    made = world(NEW, was=OLD)
    check(made, {"terminated": {"exitCode": 1, "message": "the image sorts text differently with the locale a"}})
    note(made)
    assert "stop all writes, run kubectl annotate" in told(made)[0]


def without_a_result(leader: One, order: SortOrder, new: str) -> World:
    made = world({"dockerImage": new}, leader, was={"dockerImage": "pgherd/postgres:0.3.0"})
    made.observed = replace(made.observed, needs=Needs(orders=(order,)))
    check(made, KILLED, "Failed")
    note(made)
    return made


@pytest.mark.parametrize(
    ("leader", "order", "new", "goes_ahead"),
    [
        (RECORDING, RECORDED, "pgherd/postgres:0.3.0-r2", True),
        (RECORDING, RECORDED, "registry.example:5000/pgherd/postgres:0.10.0@sha256:0a", True),
        (RECORDING, UNRECORDED, "pgherd/postgres:0.3.0-r2", False),
        (RECORDING, RECORDED, "pgherd/postgres:0.2.0", False),
        (RECORDING, RECORDED, "zalando/spilo-18:4.1-p1", False),
        (LEADER, RECORDED, "pgherd/postgres:0.3.0-r2", False),
    ],
)
def test_an_unchecked_image_needs_members_that_compare_the_order(
    leader: One, order: SortOrder, new: str, goes_ahead: bool
) -> None:
    made = without_a_result(leader, order, new)
    assert (image(made) == new) is goes_ahead
    assert any(UNCOMPARED in line for line in told(made)) is not goes_ahead


@pytest.mark.parametrize("event", ["result", "skip", "no member starts"])
def test_the_wait_for_a_comparison_ends(event: str) -> None:
    made = without_a_result(LEADER, UNRECORDED, "new:2")
    if event == "skip":
        annotate(made, told(made)[-1].rpartition(f"{CHECK_OVERRIDE}=")[2])
    elif event == "result":
        become(made, LEADER)
        check(made, PASSED)
    else:
        become(made, CRASHING)
    assert image(made) == "new:2"


@pytest.mark.parametrize("needs", [Unknown("no login"), Needs(unchecked=("shop was not read",), is_complete=False)])
def test_an_order_that_cannot_be_read_holds_only_the_image(needs: Needs | Unknown) -> None:
    made = world(NEW | {"env": [{"name": "A"}]}, was=OLD)
    made.observed = replace(made.observed, needs=needs)
    note(made)
    made.now += timedelta(minutes=4)
    note(made)
    assert (CHECK in told(made), APPLY in told(made), image(made)) == (False, True, "old:1")
    made.observed = replace(made.observed, needs=Needs())
    check(made, PASSED)
    assert image(made) == "new:2"


def test_a_new_option_takes_no_unchecked_image_into_a_hibernated_cluster() -> None:
    asleep = {"hibernated": True, "numberOfInstances": 1}
    cluster = make_cluster([], spec=NEW | asleep, was=OLD | asleep, options={"pam_configuration": "new"}, had={})
    made = World(cluster.observed, written_manifest(cluster), cluster.config, cluster.now)
    assert (told(made), image(made)) == ([APPLY], "old:1")


@pytest.mark.parametrize("options", [{}, {"pam_configuration": "new"}])
def test_a_new_extension_takes_no_unchecked_image_into_a_hibernated_cluster(options) -> None:
    asleep, new = {"hibernated": True, "numberOfInstances": 1}, NEW | {"extensions": [{"name": "h3", "image": "h3:1"}]}
    cluster = make_cluster([], spec=new | asleep, was=OLD | asleep, options=options, had={})
    made = World(cluster.observed, written_manifest(cluster), cluster.config, cluster.now)
    until_settled(made)
    assert image(made) == "old:1"
    made.manifest = world(new).manifest
    steps = [item.step.describe() for item in until_settled(made).steps]
    assert "recreate Pod/acid-demo-0" in steps
    assert made.observed.instances[0].images["postgres"] == "new:2"
