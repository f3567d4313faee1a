"""The password file is rewritten in place, and unchanged configuration files need free space

## What happens

1. `ConfigHandler.write_pgpass` truncates the password file and writes it in place, so a concurrent reader can find it
   empty or incomplete.
2. `ConfigWriter` writes a new file even if the content stays the same. Patroni does this before each start, so it
   cannot start PostgreSQL on a full volume. The script uses `RLIMIT_FSIZE` instead of a full volume.

## What should happen

A reader sees either the old or the new file. A start with an unchanged configuration needs no space for it.

## A possible fix

Collect the content in memory. Do nothing if the file already has it, and replace the file atomically otherwise.
"""

from __future__ import annotations

import resource

from harness import Setting, main
from patroni.postgresql.config import ConfigHandler, ConfigWriter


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
NEEDS = ()

if __name__ == "__main__":
    main(__doc__, CASES, NEEDS)
