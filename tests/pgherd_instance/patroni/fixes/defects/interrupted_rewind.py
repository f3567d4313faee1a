"""PostgreSQL starts on partly rewound data."""

from __future__ import annotations

import os
from threading import Thread

from tests.pgherd_instance.patroni.fixes.setting import Setting, cycle, until

GATE = "base/1/3_gate"
"""A file on the source and a named pipe on the target. ``pg_rewind`` blocks there, after its first changes."""


def truncated_files_are_started(setting: Setting) -> bool:
    target = setting.data("one").initdb()
    source = target.copy_as_standby("other")
    source.start()
    source.sql("SELECT pg_promote()", "CHECKPOINT")
    target.start()
    target.sql("CREATE TABLE diverged ()")
    target.stop()
    (source.path / GATE).touch()
    os.mkfifo(target.path / GATE)
    member = setting.member(target)
    connection = {"host": "127.0.0.1", "port": source.port, "user": "postgres"}
    rewind = Thread(target=member.ha._rewind.pg_rewind, args=(connection,))
    rewind.start()
    until(lambda: (target.path / "base/1/2619_fsm").stat().st_size == 0)
    member.postgresql.cancellable.cancel(kill=True)
    rewind.join()
    (target.path / GATE).unlink()
    return cycle(member) == "starting as a secondary"


CASES = (truncated_files_are_started,)
