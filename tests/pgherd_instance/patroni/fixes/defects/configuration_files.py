"""Some configuration files are written in place, and the others need free space even if they stay the same."""

from __future__ import annotations

import resource

from patroni.postgresql.config import ConfigHandler, ConfigWriter

from tests.pgherd_instance.patroni.fixes.setting import Setting


def a_file_changes_under_its_reader(setting: Setting) -> bool:
    file = setting.root / "pgpass"
    file.write_text("old")
    handler = ConfigHandler.__new__(ConfigHandler)
    handler._pgpass = str(file)
    with file.open() as reader:
        handler.write_pgpass({"host": "primary", "port": "5432", "user": "standby", "password": "new"})
        return reader.read() != "old"


def the_same_content_needs_free_space(setting: Setting) -> bool:
    def write() -> None:
        with ConfigWriter(str(setting.root / "postgresql.conf")) as writer:
            writer.write_param("port", 5433)

    write()
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))
    try:
        write()
    except OSError:
        return True
    return False


CASES = (a_file_changes_under_its_reader, the_same_content_needs_free_space)
