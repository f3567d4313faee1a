"""Events on the resource are merged with a count and never block the caller."""

from __future__ import annotations

import asyncio

import pytest

from pgherd.facts.objects.shared_objects import Event, ObjectReference
from pgherd.kube.client import Kube, Selection
from pgherd.kube.events import BURST, NORMAL, WARNING, Recorder
from pgherd.kube.lease_guard import LeaseGuard
from pgherd.kube.resources import EVENTS
from tests.pgherd.kube.conftest import Server, new_namespace
from tests.support.host.polling import until


def cluster(namespace: str, name: str = "c") -> ObjectReference:
    return ObjectReference(
        api_version="acid.zalan.do/v1", kind="postgresql", namespace=namespace, name=name, uid=f"uid-of-{name}"
    )


async def events(kube: Kube, namespace: str) -> list[Event]:
    return await kube.list(EVENTS, Selection(namespace, fields="involvedObject.name=c"))


async def test_an_event_has_the_same_fields_as_with_the_zalando_operator(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    recorder = Recorder(kube, "pgherd-1")
    recorder.record(cluster(namespace), WARNING, "Major Version Upgrade", "user-id probe failed")
    await recorder.flush()
    (event,) = await events(kube, namespace)
    assert (event.type, event.reason, event.message) == ("Warning", "Major Version Upgrade", "user-id probe failed")
    assert event.involved_object == cluster(namespace)
    assert event.count == 1
    whole = await kube.get(EVENTS.whole().at(namespace, event.metadata.name))
    assert whole["source"] == {"component": "postgres-operator"}
    assert whole["reportingInstance"] == "pgherd-1"


async def test_equal_events_are_merged_with_a_count_even_after_a_restart(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    first = Recorder(kube)
    for _ in range(3):
        first.record(cluster(namespace), NORMAL, "Update", "rolling update begins")
    await first.flush()
    first.record(cluster(namespace), NORMAL, "Update", "rolling update begins")
    await first.flush()
    again = Recorder(kube)
    again.record(cluster(namespace), NORMAL, "Update", "rolling update begins")
    await again.flush()
    again.record(cluster(namespace), NORMAL, "Update", "rolling update ends")
    await again.flush()
    found = {event.message: event.count for event in await events(kube, namespace)}
    assert found == {"rolling update begins": 5, "rolling update ends": 1}


async def test_new_messages_of_one_pass_are_one_event(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    recorder = Recorder(kube)
    for message in ("create Secret/a", "create Secret/b"):
        recorder.record(cluster(namespace), NORMAL, "Secrets", message)
    recorder.record(cluster(namespace), NORMAL, "Services", "create Service/a")
    await recorder.flush()
    recorder.record(cluster(namespace), NORMAL, "Services", "create Service/a")
    recorder.record(cluster(namespace), NORMAL, "Services", "create Service/b")
    await recorder.flush()
    assert {event.message: event.count for event in await events(kube, namespace)} == {
        "create Secret/a; create Secret/b": 1,
        "create Service/a": 2,
        "create Service/b": 1,
    }


async def test_an_expired_event_is_created_again(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    recorder = Recorder(kube)
    recorder.record(cluster(namespace), NORMAL, "Create", "begins")
    await recorder.flush()
    (event,) = await events(kube, namespace)
    await kube.delete(EVENTS.at(namespace, event.metadata.name))
    recorder.record(cluster(namespace), NORMAL, "Create", "begins")
    await recorder.flush()
    assert [event.count for event in await events(kube, namespace)] == [1]


async def test_a_failed_write_does_not_affect_the_caller(local: Server, local_kube: Kube) -> None:
    namespace = await new_namespace(local_kube)
    recorder = Recorder(local_kube)
    writing = asyncio.create_task(recorder.run())
    refused = local.faults.add("status", verb="create", resource="events", code=500)
    lost = local.faults.add("cut-before", verb="create", resource="events", nth=2)
    for reason, message in (("Create", "refused"), ("Update", "lost"), ("Sync", "written")):
        recorder.record(cluster(namespace), NORMAL, reason, message)

    async def written() -> bool:
        return "written" in {event.message for event in await events(local_kube, namespace)}

    await until(written)
    assert refused.hits + lost.hits == 2
    Recorder(local_kube.guarded(LeaseGuard())).record(cluster(namespace), NORMAL, "Create", "not the leader")
    assert not writing.done()
    writing.cancel()


@pytest.mark.looptime
async def test_one_object_cannot_flood() -> None:
    written: list[str] = []

    class Listening(Recorder):
        async def flush(self) -> None:
            written.extend(said.message for said in self._pending)
            self._pending.clear()

    recorder = Listening(None)  # type: ignore[arg-type]
    for number in range(100):
        recorder.record(cluster("a"), NORMAL, "Update", f"about c, {number}")
    recorder.record(cluster("a", "d"), NORMAL, "Update", "about d")
    await recorder.flush()
    assert written == [f"about c, {number}" for number in range(BURST)] + ["about d"]
    await asyncio.sleep(61)
    recorder.record(cluster("a"), NORMAL, "Update", "a minute later")
    recorder.record(cluster("a"), NORMAL, "Update", "too much again")
    await recorder.flush()
    assert written[-1] == "a minute later"


async def test_long_messages_are_truncated_to_the_server_limit(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    recorder = Recorder(kube)
    recorder.record(cluster(namespace), WARNING, "Sync", "x" * 5000)
    await recorder.flush()
    assert [len(event.message) for event in await events(kube, namespace)] == [1024]
