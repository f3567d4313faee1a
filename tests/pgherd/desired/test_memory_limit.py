"""The warning about a memory limit that leaves the helpers too little."""

from __future__ import annotations

import pytest

from pgherd.desired.advice.advice import advice
from tests.pgherd.desired.contexts import context, manifest


@pytest.mark.parametrize(
    ("limits", "buffers", "fix"),
    [
        ({}, "1GB", None),
        ({"memory": "256Mi"}, None, None),
        ({"memory": "250Mi"}, None, "write at least 256Mi"),
        ({"memory": "250Mi"}, "16MB", None),
        ({"memory": "1100Mi"}, "1GB", "write at least 1248Mi, or lower shared_buffers"),
        ({"memory": "512Mi", "hugepages-2Mi": "2Gi"}, "1GB", None),
    ],
)
def test_the_warning_names_the_minimum(limits: dict[str, str], buffers: str | None, fix: str | None) -> None:
    server = {"version": "18", "parameters": {"shared_buffers": buffers} if buffers else {}}
    warnings = advice(context(manifest(resources={"limits": limits}, postgresql=server), {"default_memory_limit": ""}))
    assert [one.fault.fix for one in warnings if one.reason == "MemoryLimitTooSmall"] == ([fix] if fix else [])
