"""The state keeps the keys and texts of commit 601dad17, so that a running transfer survives an update."""

from __future__ import annotations

from pgherd_instance.jobs.transfer.servers.state import TransferState
from pgherd_instance.jobs.transfer.servers.state_keys import Key, Prefix

RELEASED = {
    "stage": "switched",
    "settled": "returned",
    "closed": "9f1c",
    "stale sessions": "true",
    "subscriber": "7590000000000000001",
    "exceeded": "1048576",
    "copy exceeded": "0",
    "again": "its slot was lost",
    "source": "shop",
    "method": "logical",
    "created": "",
    "timeline": "00000001",
    "definition:": "stale",
    "deferred:": "true",
    "refused:": '{"key": "VIEW v", "message": "m", "fix": "f", "checksum": "c", "sqlstate": "42703", "cause": "", '
    '"consequence": "c", "is_partial": false, "is_essential": false, "is_unvalidated": true}',
    "present before the change": '["TABLE orders in schema public"]',
    "sink:": r'["public", "st\u00e4dte"]',
    "suspended event triggers": '[["audit", "A", true]]',
    "properties": "[]",
    "lifted:": '{"owner": 16400, "drop": "d", "add": "a", "validate": ""}',
    "weakened:": "d; a",
    "pinned:": "ALTER FUNCTION",
    "equal:": "00000001 16400.3",
    "rate": "1024",
    "analyzed": "true",
    "failed over": "true",
    "discarded": "true",
    "rehearsed": "begun",
    "notes of the rehearsal": "; a note",
    "way back": "true",
    "definitions": "c0ffee",
    "view:": "(16400,1,750)",
    "differed at the switch": '[["", "role", "app", ""]]',
    "no way back": "the definitions have changed",
}


def test_each_released_value_is_read_and_written_unchanged() -> None:
    declared = vars(TransferState).values()
    codecs = {one.key: one.codec for one in declared if isinstance(one, Key)}
    codecs |= {one.prefix: one.codec for one in declared if isinstance(one, Prefix)}
    assert {key: codecs[key].encode(codecs[key].decode(text)) for key, text in RELEASED.items()} == RELEASED
