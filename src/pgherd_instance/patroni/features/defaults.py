"""Default parameters of this image. The manifest, the user and the DCS all override them.

A hung synchronous standby blocks all writes until the primary disconnects it, even if another one is streaming. We
lower that timeout from 60 to 20 seconds. Less would be unsafe: standbys and common logical replication clients report
only every 10 seconds.
"""

from __future__ import annotations

from typing import Any

from pgherd_instance.system.patching import Original, wrap

PARAMETERS = {"wal_sender_timeout": "20s"}


def install() -> None:
    wrap("patroni.config.Config.get_default_config", _add_defaults)


def _add_defaults(own_defaults: Original, config: type) -> Any:
    defaults = own_defaults(config)
    defaults["postgresql"]["parameters"].update(PARAMETERS)
    return defaults
