"""Keeps the users' defaults out of Patroni's sessions, and lets a parameter be taken back without any session.

The options of those sessions are not configurable. Patroni also reads ``pg_settings`` before it writes new parameters.
Without this patch, a value that prevents queries can therefore not be corrected, and no replica can be promoted.
"""

from __future__ import annotations

import contextlib
import logging
import time
from typing import Any

from patroni import psycopg
from patroni.exceptions import PostgresConnectionException

from pgherd_instance.system.patching import Original, wrap
from pgjobs.session_options import USUAL_DEFAULTS, USUAL_ISOLATION

logger = logging.getLogger(__name__)

RELOAD_TIME = 1.0
"""Seconds for the postmaster to load its files. Patroni waits at most as long."""


def install() -> None:
    wrap("patroni.psycopg.connect", _connect)


def _connect(connect: Original, *arguments: Any, **keywords: Any) -> Any:
    if not keywords or "replication" in keywords:
        return connect(*arguments, **keywords)
    keywords["options"] = f"{keywords.get('options', '')} {USUAL_ISOLATION}"
    session = connect(*arguments, **keywords)
    # Patroni's own query decides whether the server works.
    with contextlib.suppress(psycopg.Error), session.cursor() as cursor:
        cursor.execute(USUAL_DEFAULTS)
    return session


def reload_without_session(reload_config: Original, handler: Any, config: dict[str, Any], sighup: bool = False) -> None:
    try:
        reload_config(handler, config, sighup)
    except (PostgresConnectionException, psycopg.Error):
        logger.warning("cannot compare the new parameters with the server's; writing them without a comparison")
        handler._server_parameters = handler.get_server_parameters(config)
        handler.write_postgresql_conf()
        handler._postgresql.reload()
        time.sleep(RELOAD_TIME)
        reload_config(handler, config, True)
