"""The operator does exactly what the forecast says, and clients notice no more than it says.

The changes build on each other in one cluster. CI runs a few, and the long tier all.
Differences are collected, so that one run reports all of them.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.facts.records.template_check import SKIP
from pgjobs.keys import CHECK_OVERRIDE
from tests.support.platform.clusters import Cluster
from tests.support.platform.comparison import ForecastStep, apply, compared
from tests.support.platform.platforms import Platform, eventually
from tests.support.stores.object_stores import Servers
from tests.support.suite.tiers import is_exhaustive

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-changes")]


def parameters(**values: str) -> dict[str, Any]:
    return {"postgresql": {"version": "18", "parameters": {name: values.get(name) for name in PARAMETERS}}}


PARAMETERS = ("work_mem", "max_locks_per_transaction", "max_connections", "shared_buffers", "max_worker_processes")
FEW: Mapping[str, Mapping[str, Any]] = {
    "a user, a database and a parameter that is reloaded": {
        "users": {"zalando": ["superuser", "createdb"], "foo_user": [], "later": []},
        "databases": {"foo": "zalando", "bar": "later"},
        **parameters(work_mem="7MB"),
    },
    "a parameter that needs restarts": parameters(work_mem="7MB", max_locks_per_transaction="77"),
}
MORE: Mapping[str, Mapping[str, Any]] = {
    "more memory, and a member more": {
        "numberOfInstances": 3,
        "resources": {"requests": {"cpu": "10m", "memory": "100Mi"}, "limits": {"cpu": "1", "memory": "777Mi"}},
    },
    "fewer members": {"numberOfInstances": 1},
    "a restart of the only member": parameters(max_locks_per_transaction="77", shared_buffers="40MB"),
    "the only member is recreated": {"env": [{"name": "COLOUR", "value": "blue"}]},
    "a second member": {"numberOfInstances": 2},
    "more connections: replicas first": parameters(
        max_locks_per_transaction="77", max_connections="120", shared_buffers="40MB"
    ),
    "fewer connections: the primary first": parameters(
        max_locks_per_transaction="77", max_connections="60", shared_buffers="40MB"
    ),
    "one up, one down": parameters(
        max_locks_per_transaction="77", max_connections="50", max_worker_processes="12", shared_buffers="40MB"
    ),
    "parameters are taken back": parameters(),
    "another variable": {"env": [{"name": "COLOUR", "value": "green"}]},
    "no variable": {"env": None},
    "a larger volume": {"volume": {"size": "2Gi"}},
    "a larger volume, and another processor limit": {
        "volume": {"size": "3Gi"},
        "resources": {"requests": {"cpu": "10m", "memory": "100Mi"}, "limits": {"cpu": "2", "memory": "777Mi"}},
    },
    "annotations of pods": {"podAnnotations": {"team": "blue"}},
    "other annotations of pods": {"podAnnotations": {"team": "green"}},
    "annotations of services": {"serviceAnnotations": {"team": "green"}},
    "a flag of a user": {"users": {"zalando": ["superuser", "createdb"], "foo_user": ["createdb"], "later": []}},
    "Patroni's times": {"patroni": {"ttl": 40}},
    "Patroni waits for a standby": {"patroni": {"synchronous_mode": True}},
    "a rolling update that keeps a synchronous standby": {"env": [{"name": "COLOUR", "value": "red"}]},
    "Patroni waits for no replica": {"patroni": {"synchronous_mode": None, "ttl": None}},
    "another access rule": {"patroni": {"pg_hba": ["local all all trust", "host all all 0.0.0.0/0 md5"]}},
    "the usual access rules": {"patroni": {"pg_hba": None}},
    "a pooler": {"enableConnectionPooler": True},
    "another mode of the pooler": {"connectionPooler": {"mode": "transaction"}},
    "no pooler": {"enableConnectionPooler": False, "connectionPooler": None},
    "a backup job": {"enableLogicalBackup": True, "logicalBackupSchedule": "0 3 * * 1"},
    "no backup job": {"enableLogicalBackup": False, "logicalBackupSchedule": None},
    "tolerations": {"tolerations": [{"key": "database", "operator": "Exists", "effect": "NoSchedule"}]},
    "all at once": {
        "numberOfInstances": 3,
        "tolerations": None,
        "databases": {"foo": "zalando", "bar": "later", "more": "zalando"},
        **parameters(max_connections="90"),
    },
    "two are enough": {"numberOfInstances": 2},
    "no member at all": {"numberOfInstances": 0},
}
"""Each change is merged into the previous ones. None removes a field."""


BLUE, GREEN = ({"env": [{"name": "COLOUR", "value": colour}]} for colour in ("blue", "green"))


@pytest.mark.sampled
@pytest.mark.timeout(3600)
def test_every_change_matches_its_forecast(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    with compared(shared, new_cluster()) as comparison:
        for title, change in {**FEW, **(MORE if is_exhaustive() else {})}.items():
            comparison.make(title, change)


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_every_operation_matches_its_forecast(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    with contextlib.ExitStack() as stack:
        store = stack.enter_context(Servers(shared.own_address)).variables("s3", new_cluster().name)
        archive = {"env": [{"name": name, "value": value} for name, value in store.items()]}
        comparison = stack.enter_context(
            compared(shared, new_cluster(), **archive, usersWithSecretRotation=["foo_user"])
        )
        for action in ("switchover", "restart", "reload", "pause", "resume", "backup"):
            comparison.operate(action)
        replica = comparison.cluster.replicas()[0]
        comparison.operate("restart", "--member", replica)
        comparison.operate("rebuild", replica)
        comparison.operate("rotate", "foo_user")


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_an_upgrade_matches_its_forecast(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    with compared(shared, new_cluster(), numberOfInstances=1, postgresql={"version": "17"}) as comparison:
        comparison.make("a higher version", {"postgresql": {"version": "18"}})


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_waiting_changes_match_their_forecasts(
    shared: Platform, new_cluster: Callable[[], Cluster], tmp_path: Path
) -> None:
    """Covers waiting for a window, waiting for a member that cannot start, and a changed operator configuration."""
    configuration = shared.api.get(f"{shared.api.root('acid.zalan.do/v1')}/operatorconfigurations/operator")
    shared.settings(maintenance_window_operations=["rolling_update"])
    with compared(shared, new_cluster()) as comparison:
        cluster = comparison.cluster
        window = f"{datetime.now(UTC) + timedelta(days=3):%a}:02:00-03:00"
        ahead = comparison.forecast({"maintenanceWindows": [window], **BLUE})
        before = len(comparison.taken())
        apply(cluster, comparison.resource)
        eventually(
            lambda: "maintenance window opens" in cluster.condition("Progressing").get("message", ""), "it waits"
        )
        assert comparison.taken()[before:] == [item.step for item in ahead if item.begins is None]
        waiting = [item for item in ahead if item.begins is not None]
        comparison.follow("pgherd now", waiting, lambda: comparison.command("now", cluster.name, "--yes"))

        comparison.forecast({"maintenanceWindows": None, "dockerImage": "missing.invalid/has-it:1"})
        apply(cluster, comparison.resource)
        cluster.annotate(CHECK_OVERRIDE, SKIP)  # stands for a mistake that the check cannot find
        eventually(
            lambda: "missing.invalid" in cluster.condition("Degraded").get("message", ""), "a member is unhealthy"
        )
        comparison.make("the mistake is corrected", {"dockerImage": None})

        file = tmp_path / "configuration.yaml"
        configuration["configuration"]["enable_shm_volume"] = False
        file.write_text(yaml.safe_dump(configuration))
        plan = yaml.safe_load(comparison.command("plan", cluster.name, "--config", str(file), "-o", "yaml").stdout)
        steps = [ForecastStep.read(entry) for entry in plan["steps"]]
        comparison.follow("the operator's configuration", steps, lambda: shared.settings(enable_shm_volume=False))
    shared.settings(enable_shm_volume=None, maintenance_window_operations=None)
