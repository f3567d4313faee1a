"""PostgreSQL's page checksum, computed for many pages at once.

The algorithm and its constants are those of PostgreSQL's ``storage/checksum_impl.h``. NumPy takes 6 MiB, so only a
process that checks pages imports this module.
"""

from __future__ import annotations

import os
from collections.abc import Sequence

# Otherwise the import starts a thread for each core of the node.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

import numpy as np

_SEEDS = (
    "5B1F36E9 B8525960 02AB50AA 1DE66D2A 79FF467A 9BB9F8A3 217E7CD2 83E13D2C "
    "F8D4474F E39EB970 42C6AE16 993216FA 7B093B5D 98DAFF3C F718902A 0B1C9CDB "
    "E58F764B 187636BC 5D7B3BB1 E73DE7DE 92BEC979 CCA6C0B2 304A0979 85AA43D4 "
    "783125BB 6CA8EAA2 E407EAC6 4B5CFC3E 9FBF8C76 15CA20BE F2CA9FD3 959BD756"
)
_FIRST_SUMS = np.array([int(seed, 16) for seed in _SEEDS.split()], np.uint32)
_PRIME, _SHIFT = np.uint32(16777619), np.uint32(17)
_CHECKSUM = 4
"""The position of ``pd_checksum``, in words of 16 bits."""


def wrong_pages(content: memoryview, blocks: Sequence[int]) -> list[int]:
    """Return the positions of the pages that have a wrong checksum. A page of zeros is new, and needs none.

    ``blocks`` has each page's number in its relation.
    """
    pages = np.frombuffer(content, np.uint32).reshape(len(blocks), -1, len(_FIRST_SUMS))
    header, *rows = pages.swapaxes(0, 1)
    stored = header.view(np.uint16)[:, _CHECKSUM]
    header = header.copy()
    header.view(np.uint16)[:, _CHECKSUM] = 0
    sums = np.tile(_FIRST_SUMS, (len(blocks), 1))
    zeros = np.zeros_like(header)
    for row in (header, *rows, zeros, zeros):
        sums ^= row
        shifted = sums >> _SHIFT
        sums *= _PRIME
        sums ^= shifted
    computed = (np.bitwise_xor.reduce(sums, axis=1) ^ np.array(blocks)) % 65535 + 1
    return [int(position) for position in np.flatnonzero(computed != stored) if pages[position].any()]
