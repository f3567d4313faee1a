"""A parameter that changes while PostgreSQL is starting is not applied

## What happens

`ConfigHandler.reload_config` compares new parameters with those of the running server. In the state `starting` it
cannot, and assumes that they are in effect. It neither writes them to `postgresql.conf` nor reports a pending restart,
even after the server has started.

A reload also waits for a second before it reads the pending restarts from `pg_settings`. If a request restarts a
replica in that time, the start may take a higher `max_connections` from `pg_controldata`, and report a pending restart.
The reload then clears it, so the lower value is never applied.

## What should happen

Once the server runs, the parameter is applied or a pending restart is reported.

## A possible fix

Remember a reload during which the state was `starting` or has changed, and repeat it when the server is running.
"""

from __future__ import annotations

import copy
import threading

from harness import Setting, main, until
from patroni.postgresql.misc import PostgresqlState


def a_setting_is_never_written(setting: Setting) -> bool:
    member = setting.member(data := setting.data("one").initdb())
    server, changed = member.postgresql, copy.deepcopy(member.config["postgresql"])
    changed["parameters"]["work_mem"] = "5MB"
    assert server.start()
    server.set_state(PostgresqlState.STARTING)  # as after a start that took longer than Patroni waits
    server.reload_config(changed)
    assert server.check_startup_state_changed()
    return "5MB" not in (data.path / "postgresql.conf").read_text()


def a_pending_restart_is_forgotten(setting: Setting) -> bool:
    member = setting.member(setting.data("one").initdb().copy_as_standby("two"))
    server, changed = member.postgresql, copy.deepcopy(member.config["postgresql"])
    changed["parameters"]["max_connections"] = 60
    assert server.start()
    restart = threading.Thread(target=server.restart)
    reload, first_pid = server.reload, server.is_running().pid

    def restart_meanwhile() -> bool:
        """Complete a restart before the reload reads its result, as a quick machine does within that second."""
        server.reload = reload
        is_signalled = reload()
        restart.start()
        until(lambda: getattr(server.is_running(), "pid", first_pid) != first_pid)
        until(lambda: server.state == PostgresqlState.RUNNING)
        return is_signalled

    server.reload = restart_meanwhile
    server.reload_config(changed)
    restart.join()
    assert server.query("SHOW max_connections") == [("100",)]
    return not server.pending_restart_reason


CASES = (a_setting_is_never_written, a_pending_restart_is_forgotten)
NEEDS = ("--etcd", "--programs")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
