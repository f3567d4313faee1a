"""Patroni's state reads the same from each store, and what was not read is unknown instead of empty."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from pgherd.facts.no_data import has_data
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.view import View
from pgherd.facts.patroni_state import LeaderPosition, PatroniState, SwitchoverRequest
from pgherd.facts.store import IN_CONFIG_MAPS, IN_ENDPOINTS, Store
from pgherd.facts.unknown import Unknown
from pgherd.observe.patroni_state import read_patroni_state
from pgjobs.keys import COPY_OF, WAL_END
from tests.pgherd.plan.worlds import LEADER, observed

NOON = datetime(2026, 5, 4, 12, tzinfo=UTC)


def objects(**annotations: dict[str, str]) -> dict[str, View]:
    names = {name.replace("_", "-"): found for name, found in annotations.items()}
    return {name: View(metadata=Metadata(name=name, annotations=found)) for name, found in names.items()}


def read(**children: dict[str, View]) -> PatroniState:
    state = read_patroni_state("a", children)
    assert isinstance(state, PatroniState)
    return state


@pytest.mark.parametrize(
    ("kind", "lock", "copy", "store"),
    [
        ("ConfigMap", "a_leader", {}, IN_CONFIG_MAPS),
        ("Endpoints", "a", {}, IN_ENDPOINTS),
        ("ConfigMap", "a_leader", {COPY_OF: "/pgherd"}, None),
    ],
)
def test_each_store_has_the_same_state(kind: str, lock: str, copy: dict[str, str], store: Store | None) -> None:
    stored = objects(
        **{lock: {"leader": "a-0", "renewTime": NOON.isoformat(), **copy}},
        a_config={"initialize": "7", "config": '{"ttl": 30}', "history": "[[1]]", **copy},
        a_sync={"leader": "a-0", "sync_standby": "a-1, a-2", **copy},
    )
    state = read(**{kind: stored})
    assert (state.identifier, state.configuration, state.timelines) == ("7", {"ttl": 30}, "[[1]]")
    assert (state.store, state.is_copy) == (store, bool(copy))
    (found,) = state.locks
    assert (found.holder, found.renewed, found.synchronous_standbys) == ("a-0", NOON, ("a-1", "a-2"))
    assert found.has_address is (kind == "Endpoints")


def test_a_lock_is_judged_by_its_own_store() -> None:
    previous = objects(
        a_leader={"leader": "a-0"},
        a_sync={"leader": "a-0", "sync_standby": "a-1"},
        a_config={"initialize": "", "config": "{}"},
    )
    current = objects(a={"leader": "a-0"}, a_config={"initialize": "7", "config": '{"pause": true}'})
    state = read(ConfigMap=previous, Endpoints=current)
    assert [(lock.synchronous_standbys, lock.configuration) for lock in state.locks] == [
        (("a-1",), {}),
        (None, {"pause": True}),
    ]
    assert state.is_initialized


def test_unread_objects_may_belong_to_data() -> None:
    refused, new = {"Endpoints": "forbidden"}, observed([], without="everything")
    assert not has_data(new)
    assert read_patroni_state("a", {}, refused) == Unknown("forbidden")
    for children in ({}, {"ConfigMap": objects(a_config={})}):
        assert has_data(replace(new, patroni_state=read_patroni_state("a", children, refused)))


@pytest.mark.parametrize("text", ["{", "[]"])
def test_a_damaged_configuration_is_unknown(text: str) -> None:
    state = read(ConfigMap=objects(a_leader={"leader": "a-0"}, a_config={"config": text}))
    assert isinstance(state.configuration, Unknown)
    assert isinstance(state.locks[0].configuration, Unknown)


@pytest.mark.parametrize(
    ("time", "expected"),
    [("", SwitchoverRequest("a-0")), (NOON.isoformat(), SwitchoverRequest("a-0", NOON)), ("noon", None)],
)
def test_a_requested_switchover(time: str, expected: SwitchoverRequest | None) -> None:
    assert read(ConfigMap=objects(a_failover={"leader": "a-0", "scheduled_at": time})).switchover == expected


def test_a_request_without_a_leader_is_a_failover() -> None:
    assert read(ConfigMap=objects(a_failover={"member": "a-1"})).failover_to == "a-1"
    assert read(ConfigMap=objects(a_failover={"leader": "a-0", "member": "a-1"})).failover_to == ""


@pytest.mark.parametrize(
    ("annotations", "options", "position"),
    [
        ({"optime": "90", WAL_END: "90"}, {}, LeaderPosition(90, is_end=True)),
        ({"optime": "95", WAL_END: "90"}, {}, LeaderPosition(95)),
        ({"optime": "90"}, {}, LeaderPosition(90)),
        ({"optime": "0", WAL_END: "0"}, {}, None),
        ({"optime": "90", WAL_END: "unknown"}, {}, LeaderPosition(90, lacks_end=True)),
        ({WAL_END: "unknown"}, {}, LeaderPosition(0, lacks_end=True)),
        ({"optime": "90", WAL_END: "90"}, {"etcd_host": "etcd:2379"}, None),
        ({"optime": "90", WAL_END: "90", COPY_OF: "/a"}, {"etcd_host": "etcd:2379"}, LeaderPosition(90, is_end=True)),
    ],
)
def test_only_the_position_of_the_last_shutdown_is_the_end_of_the_wal(annotations, options, position) -> None:
    children = {
        "StatefulSet": observed([LEADER], options=options).children["StatefulSet"],
        "ConfigMap": objects(acid_demo_leader=annotations),
        "Endpoints": objects(acid_demo=annotations),
    }
    assert read_patroni_state("acid-demo", children).position == position
