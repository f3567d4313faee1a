"""Keeps forked programs from copying the memory of the libraries that they share.

Python counts each use of an object inside that object, so even reading copies its page. It never counts for an
*immortal* object (PEP 683), which is one with the reference count of ``None``. The function that sets this count is
private before Python 3.15, so it is written directly, and only in the image's version of Python.

Invariant: the only effect is that these objects are never freed. They are what the imported modules refer to, which
lasts until the exit anyway.
"""

from __future__ import annotations

import ctypes
import gc
import sys
import types

IS_SUPPORTED = sys.implementation.cache_tag == "cpython-313" and not sys.abiflags and sys.maxsize > 2**32


def make_modules_immortal() -> None:
    """Call this after the imports, and before the first thread or fork."""
    if not IS_SUPPORTED:
        return
    count_of, forever = ctypes.c_ssize_t.from_address, sys.getrefcount(None)
    found: list[object] = list(sys.modules.values())
    while found:
        reached: list[object] = []
        for one in found:
            if sys.getrefcount(one) != forever:
                count_of(id(one)).value = forever
                reached.append(one)
        found = gc.get_referents(*reached)
        # The garbage collector does not report what cannot be part of a cycle.
        for one in reached:
            if type(one) is types.CodeType:
                found += (one.co_consts, one.co_names, one.co_name, one.co_qualname, one.co_filename)
            elif type(one) is dict:
                found += one
