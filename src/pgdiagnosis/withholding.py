"""Removes all statement texts from a frame, for users whose statements are confidential even without constants."""

from __future__ import annotations

from msgspec.structs import replace

from pgdiagnosis.frames import Blocker, Frame
from pgdiagnosis.sessions import Session


def withhold_texts(frame: Frame) -> None:
    """Replace each text with the query ID, by which an administrator finds it in pg_stat_statements."""
    for key, work in frame.statements.items():
        work.text = _placeholder(key.rpartition("/")[2])
    frame.blockers = {
        pid: Blocker(_session(one.session), _session(one.victim), one.waiting, one.behind and _session(one.behind))
        for pid, one in frame.blockers.items()
    }
    frame.state.locks = tuple(map(_session, frame.state.locks))
    frame.state.oldest = frame.state.oldest and _session(frame.state.oldest)


def _session(session: Session) -> Session:
    return replace(session, query=_placeholder(session.query_id))


def _placeholder(query_id: object) -> str:
    return f"(query ID {query_id})" if query_id else "(text withheld)"
