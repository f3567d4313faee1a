"""Volumes grow and never shrink; a request that was too large can be lowered."""

from __future__ import annotations

from typing import Any

import pytest

from pgjobs import full_volume
from tests.pgherd.plan.claims import claim
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, lines, plan


def claims(size: str, *live: str, **around: Any) -> list[str]:
    extra = [claim(f"pgdata-acid-demo-{ordinal}", one) for ordinal, one in enumerate(live)]
    extra.append(claim("scratch", "1Gi"))
    return lines(plan([LEADER, REPLICA], spec={"volume": {"size": size}}, extra=extra, **around), "volumes")


def test_grow() -> None:
    assert claims("6Gi", "5Gi", "6Gi", "5Gi") == [
        "grow from 5Gi to 6Gi on PersistentVolumeClaim/pgdata-acid-demo-0 (spec.volume.size is 6Gi)",
        "grow from 5Gi to 6Gi on PersistentVolumeClaim/pgdata-acid-demo-2 (spec.volume.size is 6Gi)",
    ]


def test_never_shrink() -> None:
    assert claims("4Gi", "5Gi") == [
        "shrink PersistentVolumeClaim/pgdata-acid-demo-0 from 5Gi to 4Gi is held back: "
        "Kubernetes cannot shrink a volume. To fix: pgherd move acid-demo copies the data to new ones; "
        "or set spec.volume.size back"
    ]


def failed(size: str, *, request: str = "9Ti", **around: Any) -> list[str]:
    """A claim whose volume has 10Gi, because a quota refuses the request."""
    status = {"capacity": {"storage": "10Gi"}, "allocatedResourceStatuses": {"storage": "ControllerResizeInfeasible"}}
    extra = [{**claim("pgdata-acid-demo-0", request), "status": status}]
    return lines(plan([LEADER], spec={"volume": {"size": size, **around}}, extra=extra), "volumes")


def test_a_request_that_was_too_large_is_lowered() -> None:
    lowered = "lower the unfulfilled request from 9Ti to 20Gi on "
    assert failed("20Gi") == [f"{lowered}PersistentVolumeClaim/pgdata-acid-demo-0 (spec.volume.size is 20Gi)"]
    assert failed("20Gi", maxSize="10Ti") == failed("20Gi"), "the volumes of the others do not follow it"
    for size in ("10Gi", "5Gi"):
        assert failed(size)[0].endswith(
            "the request must exceed the current capacity (10Gi). To fix: set spec.volume.size to 11Gi"
        )


@pytest.mark.parametrize("size", ["5Gi", "5120Mi", "5500Mi"])
def test_whole_gibibytes_are_compared(size: str) -> None:
    assert claims(size, "5Gi") == []


@pytest.mark.parametrize("mode", ["off", "ebs"])
def test_only_in_the_mode_for_it(mode: str) -> None:
    assert claims("6Gi", "5Gi", options={"storage_resize_mode": mode}) == []


def growing(size: str, *live: str, used: int = 83, real: int | None = None, limit: str = "20Gi") -> list[str]:
    """Return a cluster with ``maxSize``. The replica's file system has ``real`` MiB and the given usage."""
    mebibytes = int(live[1].removesuffix("Gi")) * 1000 if real is None else real
    replica = REPLICA.but(tags={"volume": {"size": mebibytes, "used": used}})
    extra = [claim(f"pgdata-acid-demo-{ordinal}", one) for ordinal, one in enumerate(live)]
    made = plan([LEADER, replica], spec={"volume": {"size": size, "maxSize": limit}}, extra=extra)
    return [line.removeprefix("grow from ") for line in lines(made, "volumes")]


def test_the_volumes_of_all_members_grow_when_one_fills() -> None:
    because = "(acid-demo-1 has used 83 % of its volume; spec.volume.maxSize allows 20Gi)"
    assert growing("10Gi", "10Gi", "10Gi") == [
        f"10Gi to 13Gi on PersistentVolumeClaim/pgdata-acid-demo-0 {because}",
        f"10Gi to 13Gi on PersistentVolumeClaim/pgdata-acid-demo-1 {because}",
    ]
    assert growing("10Gi", "19Gi", "19Gi")[0].startswith("19Gi to 20Gi"), "not beyond the limit"
    assert growing("10Gi", "20Gi", "20Gi") == []
    assert growing("10Gi", "13Gi", "13Gi", used=79) == [], "what it grew to stays"


def test_the_volume_of_a_member_that_cannot_start_on_it_grows_once() -> None:
    def grown(live: str) -> list[str]:
        member = CRASHING.but(ended=full_volume.message("spec.volume", 10_000))
        spec = {"numberOfInstances": 1, "volume": {"size": "10Gi", "maxSize": "20Gi"}}
        return lines(plan([member], spec=spec, extra=[claim("pgdata-acid-demo-0", live)]), "volumes")

    (step,) = grown("10Gi")
    assert step.startswith("grow from 10Gi to 13Gi")
    assert grown("13Gi") == [], "the message is from before the resize"


def test_a_new_members_volume_grows_to_that_of_the_others() -> None:
    assert growing("10Gi", "13Gi", "10Gi", used=5) == [
        "10Gi to 13Gi on PersistentVolumeClaim/pgdata-acid-demo-1 "
        "(the volumes of the other members have grown to this size)"
    ]


@pytest.mark.parametrize("real", [10_000, 250_000])
def test_a_volume_grows_only_when_its_file_system_is_the_claims(real: int) -> None:
    """Either the last resize is still pending, or the volume is a folder on a large disk."""
    assert growing("10Gi", "13Gi", "13Gi", real=real) == []


def copying(gibibytes: int, live: str = "10Gi", real: int = 10_000, **volume: str) -> list[str]:
    tags = {"volume": {"size": real, "used": 1}, "copying": "waits to recover: …", "space_needed": gibibytes * 1024}
    members = [LEADER, REPLICA.but(state="creating replica", tags=tags)]
    made = plan(members, spec={"volume": {"size": "10Gi", **volume}}, extra=[claim("pgdata-acid-demo-1", live)])
    return lines(made, "volumes")


def test_a_volume_grows_to_the_size_of_a_copy_in_one_step() -> None:
    assert copying(63, maxSize="100Gi") == [
        "grow from 10Gi to 90Gi on PersistentVolumeClaim/pgdata-acid-demo-1 "
        "(acid-demo-1 copies 63.0 GiB; spec.volume.maxSize allows 100Gi)"
    ]
    assert copying(63, "90Gi", maxSize="100Gi") == []
    assert copying(7, maxSize="100Gi") == []
    assert copying(630, real=900_000, maxSize="100Gi") == [], "a claim cannot enlarge a shared disk"


def test_a_copy_beyond_the_limit_names_the_size_to_set() -> None:
    held = "copy the data to acid-demo-1 is held back: it needs 63.0 GiB, but spec.volume.{}. To fix: set it to 90Gi"
    assert copying(63) == [held.format("size is 10Gi")]
    assert copying(63, "50Gi", maxSize="50Gi") == [held.format("maxSize is 50Gi")]


def test_the_precondition_is_the_version_that_was_seen() -> None:
    made = plan([LEADER], spec={"volume": {"size": "6Gi"}}, extra=[claim("pgdata-acid-demo-0", "5Gi")])
    (step,) = [step for step in made.steps if step.subject.startswith("PersistentVolumeClaim")]
    assert step.resource_version == "7"  # type: ignore[attr-defined]
