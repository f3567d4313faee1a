"""When AWS is asked to change a volume, and when it is not."""

from __future__ import annotations

from typing import Any

import pytest

from tests.pgherd.plan.worlds import LEADER, REPLICA, lines, plan

FAST = {"size": "5Gi", "type": "gp3", "iops": 4000, "throughput": 250}
SHOWN = "5Gi, gp3, 4000 IOPS, 250 MB/s"


def claim(ordinal: int, size: str, **annotations: str) -> dict[str, Any]:
    marks = {f"pgherd.io/{name.replace('_', '-')}": value for name, value in annotations.items()}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": f"pgdata-acid-demo-{ordinal}",
            "labels": {"cluster-name": "acid-demo"},
            "annotations": marks,
        },
        "spec": {"resources": {"requests": {"storage": size}}, "volumeName": f"pv-{ordinal}"},
    }


def steps(volume: dict[str, Any], *claims: dict[str, Any], mode: str = "mixed") -> list[str]:
    made = plan([LEADER, REPLICA], spec={"volume": volume}, extra=claims, options={"storage_resize_mode": mode})
    return lines(made, "volumes of the provider")


def test_each_members_volume_is_adjusted_once() -> None:
    because = "(it does not match spec.volume)"
    assert steps(FAST, claim(0, "5Gi"), claim(1, "5Gi", volume=SHOWN), claim(2, "5Gi")) == [
        f"adjust the volume of PersistentVolumeClaim/pgdata-acid-demo-0 ({SHOWN}) {because}"
    ]


def test_aws_gets_half_a_minute_to_work() -> None:
    assert steps(FAST, claim(0, "5Gi", volume_asked="2026-03-02T11:59:50+00:00")) == [
        "wait (AWS is modifying the volume of pgdata-acid-demo-0)"
    ]
    assert len(steps(FAST, claim(0, "5Gi", volume_asked="2026-03-02T11:59:20+00:00"))) == 1


def test_a_change_waits_while_aws_optimizes_the_volume() -> None:
    wait, held = steps(FAST, claim(0, "5Gi", volume_asked="2026-03-02T11:51:00+00:00 later"))
    assert held.startswith(f"adjust the volume of PersistentVolumeClaim/pgdata-acid-demo-0 ({SHOWN}) is held back: AWS")
    assert wait == "wait (AWS is modifying the volume of pgdata-acid-demo-0)"
    assert steps(FAST, claim(0, "5Gi", volume_asked="2026-03-02T11:49:00+00:00 later"))[0].endswith(
        "does not match spec.volume)"
    )


@pytest.mark.parametrize("volume", [{"size": "9Gi"}, {"size": "9Gi", "iops": 2999}])
def test_the_size_alone_is_left_to_the_claim(volume: dict[str, Any]) -> None:
    assert steps(volume, claim(0, "5Gi")) == []


@pytest.mark.parametrize("mode", ["pvc", "off"])
def test_aws_is_not_called_in_other_modes(mode: str) -> None:
    assert steps(FAST, claim(0, "5Gi"), mode=mode) == []


def test_ebs_grows_the_volume_and_not_the_claim() -> None:
    larger = {**FAST, "size": "7Gi"}
    assert steps(larger, claim(0, "5Gi"), mode="ebs") == [
        "adjust the volume of PersistentVolumeClaim/pgdata-acid-demo-0 (7Gi) (spec.volume.size is 7Gi)"
    ]
    assert steps(larger, claim(0, "5Gi", volume="7Gi"), mode="ebs") == []
    assert steps({"size": "3Gi"}, claim(0, "5Gi", volume="7Gi"), mode="ebs") == []
