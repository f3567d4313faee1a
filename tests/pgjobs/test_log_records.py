"""Which records of PostgreSQL's log are pgherd's routine, and how a record names its client."""

from __future__ import annotations

import pytest

from pgdiagnosis.log_texts import masked
from pgjobs.log_records import LOOKAHEAD, Record, as_text, command_message, with_routine


def record(message: str, role: str = "postgres", host: str = "10.0.0.9", **fields: str) -> Record:
    return {"user": role, "remote_host": host, "error_severity": "LOG", "message": message, **fields}


def login(session: str, role: str, application: str) -> list[Record]:
    return [
        {"session_id": session, "error_severity": "LOG", "message": "connection received: host=10.0.0.9 port=1"},
        record("connection authenticated: method=md5", role, session_id=session),
        record(
            f"connection authorized: user={role} database=d application_name={application}", role, session_id=session
        ),
        record("disconnection: session time: 0", role, session_id=session, application_name=application),
    ]


def test_a_login_is_routine_as_a_whole_among_those_of_others() -> None:
    records: list[Record] = []
    for number in range(LOOKAHEAD):
        own, other = login(f"own {number}", "postgres", "pgherd"), login(f"other {number}", "shop", "pgherd")
        records += [one for pair in zip(own, other, strict=True) for one in pair]
    assert list(with_routine(records, "postgres")) == [(one, "own" in str(one["session_id"])) for one in records]


@pytest.mark.parametrize(
    ("one", "is_routine"),
    [
        (record("statement: CREATE ROLE a", application_name="pgherd"), True),
        (record("statement: CREATE ROLE a", application_name="psql 1a2b3c4d by alice"), False),
        (record("statement: CREATE ROLE a", host="[local]"), False),
        (record("statement: DROP TABLE t", "shop", application_name="pgherd"), False),
        (record("no such role", application_name="pgherd", error_severity="ERROR"), False),
        (record("process 7 still waiting for ShareLock", application_name="pgherd"), False),
        (record("no such table", "shop", "[local]", application_name="pgherd sampler", error_severity="ERROR"), True),
        (record("no such table", "shop", application_name="pgherd sampler", error_severity="ERROR"), False),
        (record("statement: DROP TABLE t", "shop", "[local]", application_name="pgherd sampler"), False),
        (record(command_message("alice", "psql"), host="[local]", application_name="pgherd"), False),
    ],
)
def test_a_name_alone_makes_no_record_routine(one: Record, is_routine: bool) -> None:
    assert list(with_routine([one], "postgres")) == [(one, is_routine)]


def test_the_author_of_a_command_survives_masking_and_stays_one_line() -> None:
    message = command_message('al"ice\nLOG:', "terminate", 812)
    raised = record(message, host="[local]", context="PL/pgSQL function inline_code_block line 1 at RAISE")
    assert as_text(masked(raised)).endswith('LOG:  user "al?ice?LOG:" runs pgherd terminate for session 812')
    assert masked({**raised, "remote_host": "10.0.0.9"})["message"] == "[withheld]"
