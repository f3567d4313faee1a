"""A member obeys the record of the right to write, without an operator."""

from __future__ import annotations

import asyncio
from typing import Any

import aiohttp
import pytest

from pgherd.errors import PatroniError
from pgherd.facts.secret import Secret
from pgherd.patroni.client import PatroniClient
from pgjobs.writer import End, Record, as_patch, record_in, version
from tests.pgherd_instance.pods import Pod, Pods, wait

pytestmark = [pytest.mark.cluster, pytest.mark.long]

POSITION = "SELECT system_identifier, (pg_current_wal_flush_lsn() - '0/0')::bigint FROM pg_control_system()"


def patch_if(pod: Pod, expects: str, patch: dict[str, Any]) -> None:
    async def send() -> None:
        async with aiohttp.ClientSession() as session:
            client = PatroniClient(session, pod.address, passwords=[Secret(pod.api_password)])
            await client.patch_config(patch, expects=expects)

    asyncio.run(send())


def test_commits_up_to_the_end_are_neither_skipped_nor_rewound(pods: Pods) -> None:
    old = pods.make("old-0", 18)
    old.start()
    wait("the source leads", old.is_primary, old)
    old.sql("CREATE TABLE numbers (n int)")
    new = pods.make("new-0", 18, STANDBY_HOST=old.address, STANDBY_PORT="5432")
    new.start()
    wait("the standby leads", lambda: new.patroni("standby-leader") and new.is_streaming(), new)

    before = version(new.patroni("config"))
    patch_if(new, before, {"standby_cluster": {"port": 1}} | as_patch(Record("new")))
    wait("the stream is broken", lambda: record_in(new.patroni("config")) and not new.is_streaming(), new)
    with pytest.raises(PatroniError, match="412"):
        patch_if(new, before, {"standby_cluster": None})

    old.sql("INSERT INTO numbers VALUES (1)")
    identifier, lsn = map(int, old.sql(POSITION).split("|"))
    end = End(identifier, 1, 0, lsn)
    new.configure({"standby_cluster": None} | as_patch(Record("new", end=end)))
    wait("the promotion is refused", lambda: "not promoting without the WAL" in new.log(), new)
    assert not new.is_promoted()
    new.configure(as_patch(Record("new")))
    wait("the user has accepted the loss", new.is_primary, new)

    old.configure({"standby_cluster": {"host": new.address, "port": 5432}} | as_patch(Record("old", end=end)))
    wait("the rewind is refused", lambda: "the source may lack commits" in old.log(), old)
    wait("it knows the other timeline", (old.data / "pg_wal/00000002.history").exists, old)
    old.end()
    old.start()
    wait("the row can be saved after a restart", lambda: old.sql("TABLE numbers") == "1", old)
    old.configure(as_patch(Record("old")))
    wait("it is rewound", lambda: old.is_streaming() and old.sql("SELECT count(*) FROM numbers") == "0", old)
