"""Starts a replica with the higher limits that old WAL requires.

PostgreSQL aborts recovery at a record in which the primary's ``max_connections`` (or one of four similar settings)
exceeds the local value, even if a later record lowers it again. ``ConfigHandler.effective_configuration`` only consults
``pg_controldata``, which has the values of the last replayed record. If two settings peaked at different times since
the last restartpoint, each start fails at the peak of the other one, forever.

PostgreSQL logs the required value. The next start uses at least that value and reports a pending restart, as with
Patroni's own adjustments. After a successful start, the configured values apply again.
"""

from __future__ import annotations

import logging
import re
from pathlib import Path
from typing import Any

from patroni.postgresql.config import get_param_diff
from patroni.utils import parse_int

from pgherd_instance.system import termination_log
from pgherd_instance.system.patching import Original, wrap

logger = logging.getLogger(__name__)

TOO_SMALL = re.compile(r"(\w+) = \d+ is a lower setting than on the primary server, where its value was (\d+)")


_sizes, _needed = dict[Path, int](), dict[str, int]()


def install() -> None:
    wrap("patroni.postgresql.config.ConfigHandler.effective_configuration", _with_replayed_settings)


def _with_replayed_settings(usual: Original, handler: Any) -> Any:
    found = usual(handler)
    logs = Path(handler._postgresql.data_dir) / str(found.get("log_directory") or "log")
    # The first start of this Patroni ignores the existing log.
    news = termination_log.written_since(logs, _sizes) if _sizes else ()
    failures = [match for _, text in news for match in TOO_SMALL.findall(text)]
    _sizes.update(termination_log.sizes(logs))
    if not failures:
        _needed.clear()
    for name, value in failures:
        _needed[name] = max(int(value), _needed.get(name, 0))
    return _raised(handler, found, _needed)


def _raised(handler: Any, configuration: Any, needed: dict[str, int]) -> Any:
    """Return the configuration with each setting raised to at least its value in ``needed``."""
    pending = handler._postgresql.pending_restart_reason
    raised = configuration
    for name, value in needed.items():
        configured = parse_int(configuration.get(name))
        if configured is not None and configured < value:
            if raised is configuration:
                raised = configuration.copy()
            raised[name] = value
            pending[name] = get_param_diff(value, configured)
            logger.warning("raising %s to %d for this start, as required by the WAL to replay", name, value)
    handler._postgresql.set_pending_restart_reason(pending)
    return raised
