"""New passwords, and what a server stores for them.

A password has 64 characters of ``a-zA-Z0-9`` from the system's secure source (spec lifecycle 4.2). That is about 381
bits, and no character needs quoting in a connection string, a YAML file or a shell.
"""

from __future__ import annotations

import secrets
import string
from collections.abc import Callable
from functools import partial
from typing import TypeVar

from pgherd.errors import DatabaseError
from pgherd.facts.databases.verifiers import MD5, MOST_ITERATIONS, method_of, new_verifier
from pgherd.facts.secret import Secret
from pgherd.lanes import CHEAP_HASHES, COSTLY_HASHES

T = TypeVar("T")

LENGTH = 64
ALPHABET = string.ascii_letters + string.digits
_UNBIASED = 256 - 256 % len(ALPHABET)
"""Larger bytes are skipped, so that all characters are equally likely."""


DEFAULT_ITERATIONS = 4096
"""PostgreSQL's ``scram_iterations``, which servers before version 16 do not know."""
CHEAP_ITERATIONS = 20_000
"""Hashes up to this cost, about 10 ms, do not wait for costlier ones."""


async def hashed(role: str, iterations: int, function: Callable[[], T]) -> T:
    """Run a function that hashes the role's password. Raises DatabaseError if that takes too many iterations."""
    if iterations > MOST_ITERATIONS:
        raise DatabaseError(
            f"role {role}: the server asks for {iterations:,} SCRAM iterations, and pgherd computes at most "
            f"{MOST_ITERATIONS:,}. To fix: lower scram_iterations in the manifest, or wherever ALTER SYSTEM, ALTER "
            "DATABASE or ALTER ROLE has set it. If the role has a password, set it again"
        )
    return await (CHEAP_HASHES if iterations <= CHEAP_ITERATIONS else COSTLY_HASHES).start(function)


async def make_verifier(role: str, password: Secret, method: str, iterations: int = DEFAULT_ITERATIONS) -> Secret:
    """The verifier to store, so that the clear text stays here. Raises like :func:`hashed`."""
    cost = 0 if method == MD5 or method_of(password.reveal()) else iterations
    return await hashed(role, cost, partial(new_verifier, role, password, method, secrets.token_bytes(16), iterations))


def draw_password() -> Secret:
    """A fresh password.

    ``secrets.choice`` makes a system call for each character, which takes seconds for thousands of roles.
    """
    drawn: list[str] = []
    while len(drawn) < LENGTH:
        drawn += (ALPHABET[byte % len(ALPHABET)] for byte in secrets.token_bytes(2 * LENGTH) if byte < _UNBIASED)
    return Secret("".join(drawn[:LENGTH]))
