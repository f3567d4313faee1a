"""Shortens the start of the pod's programs, most of which spend more time importing than working."""

from __future__ import annotations

import atexit
import contextlib
import gc
from collections.abc import Iterator


@contextlib.contextmanager
def fast() -> Iterator[None]:
    """Wrap the imports of a program.

    Modules stay in memory until the exit, so garbage collection skips them during the block, after it and at the exit.

    ``yaml.safe_load`` gets the C parser, which takes a tenth of the time. It reads patroni.yml, and the table of
    PostgreSQL parameters that Patroni 4.1 parses at each import.
    """
    gc.disable()
    try:
        import yaml

        if yaml.__with_libyaml__:
            yaml.SafeLoader = yaml.CSafeLoader  # type: ignore[assignment, misc]
        yield
    finally:
        gc.freeze()
        gc.enable()
        atexit.register(gc.freeze)
