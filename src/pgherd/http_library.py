"""Imports aiohttp without reading the system's certificate authorities.

aiohttp builds two default TLS contexts when it is imported, and each parses the system's bundle. That is more than half
of its import time. pgherd uses neither, because each request with TLS names its own context. A request without one
would trust no server, so a mistake cannot weaken a check.

This has an effect only on the first import of aiohttp in a process. The modules of commands take it from here.
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator
from contextlib import contextmanager

__all__ = ["aiohttp", "without_system_authorities"]


@contextmanager
def without_system_authorities() -> Iterator[None]:
    """Leave the TLS contexts of this block empty. It affects all threads, so the block must be short and not wait."""
    load = ssl.SSLContext.set_default_verify_paths
    ssl.SSLContext.set_default_verify_paths = lambda _: None  # type: ignore[method-assign, assignment]
    try:
        yield
    finally:
        ssl.SSLContext.set_default_verify_paths = load  # type: ignore[method-assign]


with without_system_authorities():
    import aiohttp
