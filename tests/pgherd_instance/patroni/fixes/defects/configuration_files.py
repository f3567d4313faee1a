"""Configuration files are written in place."""

from __future__ import annotations

from patroni.postgresql.config import ConfigWriter

from tests.pgherd_instance.patroni.fixes.setting import Setting


def a_reader_finds_an_empty_file(setting: Setting) -> bool:
    file = setting.root / "postgresql.conf"
    file.write_text("port = 5433\n")
    with ConfigWriter(str(file)) as writer:
        writer.write_param("port", 5433)
        return "5433" not in file.read_text()


CASES = (a_reader_finds_an_empty_file,)
