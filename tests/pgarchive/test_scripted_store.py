"""The proxy that other tests put in front of a store follows its script exactly."""

from __future__ import annotations

import time

import pytest

from pgarchive.errors import Refused, Unavailable
from pgarchive.store import open_store
from tests.support.stores.scripted_store import NEEDS_CHECKSUM, Fault, ScriptedStore, lacks_checksum, method

pytestmark = pytest.mark.xdist_group("scripted-store")

CONTENT = bytes(range(256)) * (9 << 12)
Scripted = tuple[ScriptedStore, dict[str, str]]


@pytest.mark.system
def test_the_proxy_forwards_requests_that_match_no_rule(scripted: Scripted) -> None:
    proxy, variables = scripted
    store = open_store(variables)
    with proxy.meeting(Fault(403, "AccessDenied"), when=method("DELETE", "POST")) as rule:
        store.write("small", [b"1"])
        assert b"".join(store.read("small")) == b"1"
        with pytest.raises(Refused):
            store.write("large", [CONTENT])
        assert rule.met == 1
    store.write("large", [CONTENT])
    assert b"".join(store.read("large")) == CONTENT
    assert {(call.access_key, call.region) for call in proxy.calls} == {("test-access", "us-east-1")}


@pytest.mark.system
def test_the_proxy_is_slow_and_demands_checksums(scripted: Scripted) -> None:
    proxy, variables = scripted
    store = open_store(variables)
    store.write("one", [bytes(1 << 20)])
    proxy.meet(Fault(rate=4 << 20), when=method("GET"), times=1)
    began = time.monotonic()
    assert len(b"".join(store.read("one"))) == 1 << 20
    assert time.monotonic() - began > 0.2
    proxy.meet(NEEDS_CHECKSUM, when=lambda call: lacks_checksum(call) and call.path.endswith("/two"))
    with pytest.raises(Unavailable, match="400 InvalidRequest"):
        store.write("two", [b"2"])
