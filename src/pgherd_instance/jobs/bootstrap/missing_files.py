"""Finds the extensions and libraries that a database uses and this image lacks.

Data from a backup or another cluster may have been written with another image. PostgreSQL starts anyway, and only the
queries that need a missing file fail. So the primary names these files in an annotation of its pod, which the operator
shows in the cluster's status.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

import psycopg

from pgherd_instance.jobs.bootstrap import fault_reports
from pgherd_instance.postgres.image_trials import UNLOADABLE, load
from pgherd_instance.postgres.sessions import Session
from pgjobs.keys import MISSING_FILES

logger = logging.getLogger(__name__)

_EXTENSIONS = """
SELECT extname::text, extversion FROM pg_extension
WHERE extname NOT IN (SELECT name FROM pg_available_extensions()) ORDER BY 1
"""
_LIBRARIES = r"""
SELECT DISTINCT name, coalesce(extname::text, ''),
    name || '.so' IN (SELECT pg_ls_dir(setting) FROM pg_config WHERE name = 'PKGLIBDIR') FROM pg_proc
    LEFT JOIN pg_depend ON classid = 'pg_proc'::regclass AND objid = pg_proc.oid AND deptype = 'e'
    LEFT JOIN pg_extension ON pg_extension.oid = refobjid,
    regexp_replace(probin, '^\$libdir/|\.so$', '', 'g') AS name
WHERE name !~ '/' AND pg_proc.oid >= 16384 ORDER BY 1
"""


def find(server: Session, ignored: Collection[str], connect: Callable[[], Session]) -> Iterator[str]:
    """Yield what the connection's database lacks, except for the ``ignored`` extensions. Raises psycopg.Error.

    ``connect`` opens another session there. A library that cannot be loaded counts as missing.
    """
    extensions = {str(name): version for name, version in server.execute(_EXTENSIONS).fetchall()}
    yield from (f"extension {name} {version}" for name, version in extensions.items() if name not in ignored)
    for library, extension, exists in server.execute(_LIBRARIES).fetchall():
        if extension not in extensions and extension not in ignored and not (exists and _loads(str(library), connect)):
            yield f"library {library}"


def _loads(library: str, connect: Callable[[], Session]) -> bool:
    """Try it in a session of its own, because a sound library may end one that did not load it in the usual way."""
    with contextlib.closing(connect()) as server:
        try:
            load(server, library)
        except psycopg.Error as error:
            if str(error).startswith(UNLOADABLE):
                logger.error("%s", error)
                return False
    return True


def publish(missing: Mapping[str, Sequence[str]]) -> None:
    """Log and publish database → what it lacks. Removes an earlier report if nothing is missing."""
    for database, files in missing.items():
        logger.error("database %s needs %s, which this image lacks", database, ", ".join(files))
    fault_reports.publish(MISSING_FILES, missing)
