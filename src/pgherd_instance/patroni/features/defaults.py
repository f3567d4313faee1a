"""Default parameters of this image. The manifest, the user and the DCS all override them.

A hung synchronous standby blocks all writes until the primary disconnects it, even if another one is streaming. We
lower that timeout from 60 to 20 seconds. Less would be unsafe: standbys and common logical replication clients report
only every 10 seconds.
"""

from __future__ import annotations

from typing import Any

from patroni.config import Config

PARAMETERS = {"wal_sender_timeout": "20s"}


def install() -> None:
    """Patch Patroni before it starts."""
    patroni_defaults = Config.get_default_config

    def with_ours(_: type[Config]) -> dict[str, Any]:
        defaults: dict[str, Any] = patroni_defaults()
        defaults["postgresql"]["parameters"].update(PARAMETERS)
        return defaults

    Config.get_default_config = classmethod(with_ours)
