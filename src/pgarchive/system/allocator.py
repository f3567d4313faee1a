"""Makes the C library return freed memory to the kernel. With another library than glibc, nothing happens."""

from __future__ import annotations

import ctypes
import gc

_M_ARENA_MAX = -8
_LIBC = ctypes.CDLL(None)


def share_one_heap() -> None:
    """Call this before the first thread starts. Otherwise each thread keeps its own freed buffers."""
    if hasattr(_LIBC, "mallopt"):
        _LIBC.mallopt(_M_ARENA_MAX, 1)


def trim() -> None:
    """Return the heap's free pages. Garbage is collected first, because the frames of a caught error hold buffers."""
    gc.collect()
    if hasattr(_LIBC, "malloc_trim"):
        _LIBC.malloc_trim(0)
