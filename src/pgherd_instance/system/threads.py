"""A thread that lives as long as a block."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator


@contextlib.contextmanager
def beside_block(watch: Callable[[threading.Event], None], name: str) -> Iterator[None]:
    """Run ``watch`` in a thread. When the block ends, set its event, and wait until it returns."""
    ended = threading.Event()
    watcher = threading.Thread(target=watch, args=(ended,), name=name, daemon=True)
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        watcher.join()
