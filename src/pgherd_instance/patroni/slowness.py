"""Adds the tag ``slow``, by which the operator learns of incidents (:mod:`pgherd_instance.sampler.files`)."""

from __future__ import annotations

import time
from typing import Any

from patroni.ha import Ha

from pgherd_instance.sampler import files
from pgherd_instance.server import connection


def install() -> None:
    """Patch Patroni before it starts."""
    if not files.is_enabled("SAMPLER"):
        return
    tags, started = Ha.get_effective_tags, time.time()
    directory = files.recent_directory(connection.patroni_file())

    def with_slowness(self: Any) -> dict[str, Any]:
        tag = files.read_tag(directory, since=started)
        return {**tags(self), **({files.TAG: tag} if tag else {})}

    Ha.get_effective_tags = with_slowness
