"""A parameter that changes while PostgreSQL is starting is not applied

## What happens

`ConfigHandler.reload_config` compares new parameters with those of the running server. In the state `starting` it
cannot, and assumes that they are in effect. It neither writes them to `postgresql.conf` nor reports a pending restart,
even after the server has started.

## What should happen

Once the server runs, the parameter is applied or a pending restart is reported.

## A possible fix

Remember a reload in the state `starting`, and repeat it when `check_startup_state_changed` finds the server running.
"""

from __future__ import annotations

import copy

from harness import Setting, main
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


CASES = (a_setting_is_never_written,)
NEEDS = ("--etcd", "--programs")

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
