"""A server with the roles and objects that Spilo creates (spec instance 1.20), and with its old or new locales.

Nothing here uses pgherd's bootstrap. Functions have the observed signatures and trivial bodies. The test servers lack
``pg_cron``, ``pg_stat_kcache`` and ``set_user``, so those are left out.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pgherd_instance.system.lock import locked
from tests.pgherd_instance.queries import rows
from tests.support.host.tools import require
from tests.support.servers.postgresql_server import Server, package_cache, running_replica, running_server

LOCALE = "en_US.utf-8"
STANDBY = "user=standby password=standby"
CODES = """
CREATE TABLE codes (code text PRIMARY KEY);
INSERT INTO codes SELECT a || mark || b
FROM generate_series(10, 60) AS a, generate_series(10, 60) AS b, unnest(ARRAY['', '-', ' ', '.']) AS mark
"""
"""10,404 keys that differ only in punctuation."""
MISSED_CODES = "SELECT count(*) FROM codes AS c WHERE (SELECT count(*) FROM codes WHERE code = c.code) <> 1"
REPEATED_CODES = "INSERT INTO codes SELECT code FROM codes WHERE code ~ '27$' ON CONFLICT DO NOTHING"
"""Adds no row, unless the primary key is out of order."""
# The second part gives envdir's absolute paths the pod's root, which a container would do.
REMOVE_OWN_PROGRAMS = """
cd "${PGHERD_POD_ROOT:?}" && rm scripts/job.sh && cd usr/bin &&
rm -f pgarchive read-archive request-backup &&
sed -i 's|"$1"/\\*|"$PGHERD_POD_ROOT${1#$PGHERD_POD_ROOT}"/*|' envdir
"""
"""Leaves only Spilo's programs in a pod of localkube."""
_SETTINGS = {"shared_preload_libraries": "pg_stat_statements", "wal_level": "hot_standby", "wal_log_hints": "on"}


@contextmanager
def running_spilo(
    major: int, *, old_locales: bool = False, locale: str = LOCALE, settings: dict[str, str] | None = None
) -> Iterator[Server]:
    """Run a server whose database ``shop`` has that locale. Pods lack the default one, and need ``C.utf8``."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LOCPATH", str(locales(old=old_locales)))
        with running_server(major, _SETTINGS | (settings or {})) as server:
            patch.undo()
            rows(server, f"CREATE DATABASE shop TEMPLATE template0 LC_COLLATE '{locale}' LC_CTYPE '{locale}'")
            rows(server, Path(__file__).with_name("postgres.sql").read_text())
            for database in ("postgres", "template1", "shop"):
                rows(server, Path(__file__).with_name("each_database.sql").read_text(), database)
            yield server


@contextmanager
def promoted_copy(source: Server, *, old_locales: bool = False) -> Iterator[Server]:
    """Run the data of ``source`` with other locales, as after a change of the image."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LOCPATH", str(locales(old=old_locales)))
        with running_replica(source, STANDBY, _SETTINGS) as server:
            patch.undo()
            rows(server, "SELECT pg_promote()")
            yield server


def clone_variables(source: Server) -> dict[str, str]:
    """Return the variables with which a new pod copies this server."""
    login = {"HOST": source.host, "PORT": str(source.port), "USER": "standby", "PASSWORD": "standby"}
    variables = {**login, "SCOPE": "spilo", "METHOD": "CLONE_WITH_BASEBACKUP"}
    return {f"CLONE_{name}": value for name, value in variables.items()}


def locales(*, old: bool) -> Path:
    """Return a ``LOCPATH``. Its ``old`` order has 11 before 1-1, like glibc before 2.28, but today's version."""
    require("localedef")
    folder = package_cache() / f"{'old' if old else 'new'}-locales"
    with locked(folder.with_suffix(".lock")):
        if not (folder / "C.utf8").exists():
            source = Path("/usr/share/i18n/locales/en_US").read_text()
            if old:
                weights = zip(b" -._", b"wxyz", strict=True)
                rules = "".join(f"<U{mark:04X}> <S{weight:04X}>;<BASE>;<MIN>;IGNORE\n" for mark, weight in weights)
                source = source.replace("END LC_COLLATE", f"reorder-after <U0009>\n{rules}reorder-end\nEND LC_COLLATE")
            folder.mkdir(exist_ok=True)
            subprocess.run(["localedef", "-f", "UTF-8", folder / "en_US.utf8"], input=source.encode(), check=True)
            (folder / "C.utf8").symlink_to("en_US.utf8")
    return folder
