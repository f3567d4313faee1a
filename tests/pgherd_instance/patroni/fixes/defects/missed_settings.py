"""Settings that change while PostgreSQL starts are lost."""

from __future__ import annotations

import copy

from patroni.postgresql.misc import PostgresqlState

from tests.pgherd_instance.patroni.fixes.setting import Setting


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
