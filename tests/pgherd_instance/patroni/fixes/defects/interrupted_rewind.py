"""PostgreSQL is started on partly rewound data after an interrupted pg_rewind

## What happens

`pg_rewind` truncates files before it fetches their content, and updates the control file last. If it is killed in
between, the damaged data looks like a cleanly stopped server. Patroni keeps a failure only in memory (`Rewind._state`).
Without a leader, `Ha.recover` reports "starting as a secondary". That member can then be promoted, and intact members
would be rewound from it.

## What should happen

Patroni never starts data that `pg_rewind` has changed without finishing.

## A possible fix

Before `pg_rewind` runs, durably store a digest of the control file, and one of the names, sizes and times in `base`. If
only the second has changed afterwards, refuse to start until the member is reinitialized. A plain marker would also
discard data that `pg_rewind` has not touched.
"""

from __future__ import annotations

import os
from threading import Thread

from harness import HOST, Setting, cycle, main, until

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
    connection = {"host": HOST, "port": source.port, "user": "postgres"}
    rewind = Thread(target=member.ha._rewind.pg_rewind, args=(connection,))
    rewind.start()
    until(lambda: (target.path / "base/1/2619_fsm").stat().st_size == 0)
    member.postgresql.cancellable.cancel(kill=True)
    rewind.join()
    (target.path / GATE).unlink()
    return cycle(member) == "starting as a secondary"


CASES = (truncated_files_are_started,)
NEEDS = ("--etcd", "--programs")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
