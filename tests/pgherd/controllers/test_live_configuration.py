"""The configuration is reloaded on each change, completely or not at all. The tests use localkube's API server."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import msgspec
import pytest

from localkube.cluster import Cluster
from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.configuration.options import all_options
from pgherd.api.crd import crds
from pgherd.client.session import ReadingSession
from pgherd.client.views.rollouts import ConfigurationVersions
from pgherd.conditions.table import CONDITIONS
from pgherd.controllers.configuration import ConfigurationSource, load_configuration
from pgherd.controllers.live_configuration import LiveConfiguration
from pgherd.errors import ManifestError
from pgherd.fields.seen_configuration import OBSERVED_CONFIGURATION
from pgherd.kube.budget import Budget
from pgherd.kube.client import Kube, connect
from pgherd.kube.events import Recorder
from pgherd.kube.informer import Timing
from pgherd.main import Options, run
from pgherd.planning.options import AT_START
from tests.support.host.polling import until

NAMESPACE = "herd"
OBJECTS = "operatorconfigurations.acid.zalan.do"
OBJECT = ConfigurationSource(NAMESPACE, configuration_object="settings")
SPEC = {"teamId": "acid", "numberOfInstances": 1, "volume": {"size": "1Gi"}, "postgresql": {"version": "18"}}
CONFIG_MAP = ConfigurationSource(NAMESPACE, config_map="herd/settings")


@dataclass
class Life:
    """An API server with one configuration, and the operator's view of it."""

    cluster: Cluster
    kube: Kube
    kubeconfig: Path
    woken: int = 0
    live: LiveConfiguration = field(init=False)

    def wake(self) -> None:
        self.woken += 1

    @property
    def kind(self) -> str:
        return OBJECTS if self.source is OBJECT else "configmaps"

    source: ConfigurationSource = OBJECT

    def create(self, **options: Any) -> None:
        metadata = {"name": "settings", "namespace": NAMESPACE}
        key = "configuration" if self.source is OBJECT else "data"
        self.cluster.api.create(self.kind, {"metadata": metadata, key: options})

    def change(self, **options: Any) -> None:
        key = "configuration" if self.source is OBJECT else "data"
        self.cluster.api.patch(self.kind, NAMESPACE, "settings", {key: options})

    def condition(self) -> dict[str, Any]:
        status = self.cluster.api.get(OBJECTS, NAMESPACE, "settings").get("status") or {}
        return next(iter(status.get("conditions") or ()), {})

    def events(self) -> dict[str, str]:
        return {
            one["reason"]: f"{one['type']} {one['involvedObject']['kind']} {one['message']}"
            for one in self.cluster.api.list("events", NAMESPACE)
        }

    @asynccontextmanager
    async def operating(self, *, leads: bool = True) -> AsyncIterator[LiveConfiguration]:
        self.live = LiveConfiguration(self.source, await load_configuration(self.kube, self.source))
        recorder = Recorder(self.kube)
        work = [self.live.follow(self.kube, self.wake, Timing(first_backoff=0.02))]
        work += [self.live.tell(self.kube, recorder), recorder.run()] if leads else []
        tasks = [asyncio.create_task(one) for one in work]
        try:
            await until(lambda: self.live.verdict is not None, "it was seen")
            yield self.live
            assert not [task for task in tasks if task.done()]
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


@pytest.fixture
async def life(tmp_path: Path) -> AsyncIterator[Life]:
    async with Cluster(tmp_path / "localkube") as cluster:
        for definition in crds():
            cluster.api.create("customresourcedefinitions.apiextensions.k8s.io", dict(definition))
        cluster.api.create("namespaces", {"metadata": {"name": NAMESPACE}})
        cluster.write_kubeconfig(tmp_path / "kubeconfig")
        kube = await connect(tmp_path / "kubeconfig", budget=Budget(rate=1000, burst=1000))
        try:
            yield Life(cluster, kube, tmp_path / "kubeconfig")
        finally:
            await kube.close()


@pytest.mark.system
@pytest.mark.parametrize("source", [OBJECT, CONFIG_MAP], ids=["object", "configmap"])
async def test_a_change_applies_at_once_and_triggers_passes(life: Life, source: ConfigurationSource) -> None:
    life.source = source
    life.create(docker_image="one:1")
    async with life.operating() as live:
        assert (live().docker_image, life.woken) == ("one:1", 1)
        assert live.seen is not None
        first = live.seen
        life.change(docker_image="two:2")
        await until(lambda: live().docker_image == "two:2", "the new image")
        assert life.woken == 2
        kind = "OperatorConfiguration" if source is OBJECT else "ConfigMap"
        stale = {"status": {OBSERVED_CONFIGURATION: msgspec.structs.asdict(first)}}
        versions = await ConfigurationVersions(ReadingSession(life.kube, NAMESPACE)).read([stale])
        assert versions == {str(live.seen): live.seen.version}, "a client computes the operator's version"
        assert (first.kind, first.version == live.seen.version) == (kind, False)
        desired = f"Normal {kind} options that changed: docker_image"
        await until(lambda: life.events().get("ConfigurationChanged") == desired, "an event names the option")


@pytest.mark.system
@pytest.mark.parametrize("source", [OBJECT, CONFIG_MAP], ids=["object", "configmap"])
async def test_an_invalid_configuration_is_refused_completely_with_all_faults(
    life: Life, source: ConfigurationSource, caplog: pytest.LogCaptureFixture
) -> None:
    life.source = source
    window = ["Sat:02:00-04:00"] if source is OBJECT else "Sat:02:00-04:00"
    life.create(docker_image="one:1", maintenance_windows=window)
    bad = "soon"
    async with life.operating() as live:
        before = live()
        nested = {"timeouts": {"ready_wait_timeout": bad}} if source is OBJECT else {"ready_wait_timeout": bad}
        life.change(docker_image="two:2", resync_period=bad, **nested)
        await until(lambda: live.verdict is not None and not live.verdict.valid, "it is refused")
        assert live() is before
        assert (life.woken, live.seen and live.seen.rejected) == (2, True)
        assert live.verdict is not None
        for part in ("resync_period", "ready_wait_timeout", "the last valid configuration stays in effect"):
            assert part in live.verdict.message
            assert part in caplog.text
        await until(lambda: "ConfigurationInvalid" in life.events(), "a warning on the object")
        assert life.events()["ConfigurationInvalid"].startswith("Warning ")
        if source is OBJECT:
            await until(lambda: life.condition().get("status") == "False", "the condition")
            assert life.condition()["reason"] == "Invalid"
            assert "resync_period" in life.condition()["message"]
        fixed = {"timeouts": {"ready_wait_timeout": None}} if source is OBJECT else {"ready_wait_timeout": None}
        life.change(resync_period="1h", **fixed)
        await until(lambda: live().docker_image == "two:2", "the fixed one is used")
        assert (life.woken, live.seen and live.seen.rejected) == (3, False)
        if source is OBJECT:
            await until(lambda: life.condition().get("status") == "True", "the condition is healthy again")


@pytest.mark.system
async def test_the_condition_is_written_once_and_not_again(life: Life) -> None:
    life.create(docker_image="one:1")
    async with life.operating():
        await until(lambda: life.condition().get("reason") == "Valid", "the condition")
        version = life.cluster.api.get(OBJECTS, NAMESPACE, "settings")["metadata"]["resourceVersion"]
    async with life.operating():
        pass
    life.change(docker_image="one:1")
    assert life.cluster.api.get(OBJECTS, NAMESPACE, "settings")["metadata"]["resourceVersion"] == version
    assert life.events() == {}


@pytest.mark.system
async def test_options_that_need_a_restart_keep_their_value_and_are_reported(
    life: Life, caplog: pytest.LogCaptureFixture
) -> None:
    life.create(docker_image="one:1", workers=4)
    async with life.operating() as live:
        life.change(workers=9, kubernetes={"cluster_name_label": "other", "pod_role_label": "part"})
        await until(lambda: live().kubernetes.pod_role_label == "part", "what can count counts")
        assert (live().workers, live().kubernetes.cluster_name_label) == (4, "cluster-name")
        await until(lambda: "RestartNeeded" in life.events(), "an event")
        await until(lambda: life.condition().get("reason") == "Warnings", "the condition")
        for option in ("workers", "kubernetes.cluster_name_label"):
            assert f"{option}: takes effect at the next start of the operator" in life.condition()["message"]
            assert f"{option}: takes effect at the next start" in caplog.text
    async with life.operating() as live:
        assert (live().workers, live().kubernetes.cluster_name_label) == (9, "other")
        await until(lambda: life.condition().get("reason") == "Valid", "nothing is left to say")


@pytest.mark.system
async def test_a_warning_is_logged_once(life: Life, caplog: pytest.LogCaptureFixture) -> None:
    life.create(docker_image="one:1", min_instances=3, max_instances=2)
    async with life.operating() as live:
        for image in ("two:2", "three:3"):
            life.change(docker_image=image)
            await until(lambda image=image: live().docker_image == image, "the new image")
    assert len([text for text in caplog.messages if "is above max_instances" in text]) == 1


@pytest.mark.system
async def test_a_deleted_configuration_changes_nothing_and_a_new_one_applies(
    life: Life, caplog: pytest.LogCaptureFixture
) -> None:
    life.create(docker_image="one:1")
    async with life.operating() as live:
        life.cluster.api.delete(OBJECTS, NAMESPACE, "settings")
        await until(lambda: "keeps its last configuration" in caplog.text, "a word about it")
        assert live().docker_image == "one:1"
        life.create(docker_image="two:2")
        await until(lambda: live().docker_image == "two:2", "the new one")


@pytest.mark.system
async def test_a_standby_follows_and_writes_nothing(life: Life) -> None:
    life.create(docker_image="one:1")
    async with life.operating(leads=False) as live:
        life.change(docker_image="two:2")
        await until(lambda: live().docker_image == "two:2", "the new image")
    assert life.condition()["reason"] == "NotRead"
    assert life.events() == {}


@pytest.mark.system
async def test_other_configuration_objects_are_ignored(life: Life) -> None:
    life.create(docker_image="one:1")
    async with life.operating() as live:
        life.cluster.api.create(
            OBJECTS,
            {"metadata": {"name": "other", "namespace": NAMESPACE}, "configuration": {"docker_image": "three:3"}},
        )
        life.change(docker_image="two:2")
        await until(lambda: live().docker_image == "two:2", "ours")
        assert life.woken == 2


@pytest.mark.system
async def test_a_start_with_faults_names_all_of_them(life: Life) -> None:
    life.create(docker_image="one:1", resync_period="soon", timeouts={"ready_wait_timeout": "later"})
    with pytest.raises(ManifestError) as told:
        await load_configuration(life.kube, OBJECT)
    assert {fault.path for fault in told.value.faults} == {
        "configuration.resync_period",
        "configuration.timeouts.ready_wait_timeout",
    }
    with pytest.raises(ManifestError, match=r"does not exist.*POSTGRES_OPERATOR_CONFIGURATION_OBJECT"):
        await load_configuration(life.kube, ConfigurationSource(NAMESPACE, configuration_object="missing"))


def test_its_reasons_are_in_the_list() -> None:
    assert {Reason.VALID, Reason.INVALID, Reason.WARNINGS} <= set(CONDITIONS[ConditionType.CONFIGURATION_VALID].reasons)


@pytest.mark.system
async def test_an_unworkable_option_is_refused_unless_the_operator_started_with_it(life: Life) -> None:
    """Otherwise an operator update would stop managing all clusters, even those that do not need the option."""
    life.create(kubernetes={"pdb_name_format": "ferry-budget"})
    async with life.operating() as live:
        life.change(docker_image="two:2")
        await until(lambda: live().docker_image == "two:2", "other changes count")
        assert live.verdict is not None
        assert "kubernetes.pdb_name_format" in live.verdict.message
        life.change(kubernetes={"toleration": {"database": "key:a"}})
        await until(lambda: live.refused, "it is refused")
        assert live().kubernetes.toleration == {}


def test_settings_that_need_a_restart_are_known_options() -> None:
    assert set(AT_START) <= set(all_options())


@pytest.mark.system
async def test_the_running_operator_applies_a_change_to_its_clusters(life: Life) -> None:
    """The operator runs in this process, without pods. StatefulSets get the new image. An invalid change is ignored."""
    life.create(docker_image="one:1", enable_pgversion_env_var=True, debug={"enable_database_access": False})
    environment = {"OPERATOR_NAMESPACE": NAMESPACE, "POSTGRES_OPERATOR_CONFIGURATION_OBJECT": "settings"}
    for name in ("acid-one", "acid-two"):
        life.cluster.api.create(
            "postgresqls.acid.zalan.do", {"metadata": {"name": name, "namespace": NAMESPACE}, "spec": SPEC}
        )

    def images() -> set[str]:
        sets = life.cluster.api.list("statefulsets.apps", NAMESPACE)
        return {one["spec"]["template"]["spec"]["containers"][0]["image"] for one in sets} if len(sets) == 2 else set()

    operator = asyncio.create_task(run(Options(str(life.kubeconfig), environment=environment)))
    try:
        await until(lambda: operator.done() or images() == {"one:1"}, "both are made")
        life.change(docker_image="two:2", resync_period="soon")
        await until(lambda: operator.done() or life.condition().get("status") == "False", "it is refused")
        assert images() == {"one:1"}
        life.change(resync_period="1h")
        await until(lambda: operator.done() or images() == {"two:2"}, "both have the new image")
        assert not operator.done()
    finally:
        operator.cancel()
        await asyncio.gather(operator, return_exceptions=True)
