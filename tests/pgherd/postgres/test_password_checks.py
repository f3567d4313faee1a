"""Password checks run outside the event loop, regardless of their number and cost."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import hmac
import threading
import time

import pytest

from pgherd.desired.databases.roles import DesiredRole, DesiredRoles
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.verifiers import Verifier
from pgherd.facts.key import Key
from pgherd.facts.secret import Secret
from pgherd.lanes import COSTLY_HASHES
from pgherd.observe.passwords import PasswordChecks

KEY = Key("default", "acid-demo")
ITERATIONS = 20_000
LOGIN = frozenset({"LOGIN"})


def verifier(password: str) -> Verifier:
    """Return a verifier as the server stores it (RFC 5803). The server key is not checked."""
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), b"salt", ITERATIONS)
    key = base64.b64encode(hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()).decode()
    return Verifier(f"SCRAM-SHA-256${ITERATIONS}:{base64.b64encode(b'salt').decode()}${key}:{key}")


def cluster(**passwords: str) -> DesiredRoles:
    return DesiredRoles(
        roles={
            name: DesiredRole(name=name, origin=RoleOrigin.MANIFEST, flags=LOGIN, password=Secret(password))
            for name, password in passwords.items()
        }
    )


async def longest_pause(work: asyncio.Task[Catalogs]) -> float:
    """Return the most CPU time that the event loop's thread used in one turn."""
    longest, last = 0.0, time.thread_time()
    while not work.done():
        await asyncio.sleep(0.001)
        now = time.thread_time()
        longest, last = max(longest, now - last), now
    return longest


@pytest.mark.long
async def test_the_loop_keeps_running_while_200_passwords_are_checked() -> None:
    desired = cluster(**{f"role{number}": "right" if number % 2 else "wrong" for number in range(200)})
    stored = verifier("right")
    catalogs = Catalogs(180000, roles={name: RoleFacts(name, LOGIN, stored) for name in desired.roles})
    checks = PasswordChecks()
    begin = time.process_time()
    work = asyncio.create_task(checks.checked(KEY, catalogs, desired))
    pause = await longest_pause(work)
    taken = time.process_time() - begin
    assert pause < taken / 4
    assert sum(role.password_fits for role in work.result().roles.values()) == 100

    begin = time.process_time()
    assert await checks.checked(KEY, catalogs, desired) == work.result()
    assert time.process_time() - begin < taken / 4, "nothing changed, and all of it was computed again"


async def test_a_costly_check_does_not_delay_another_cluster() -> None:
    checks, end = PasswordChecks(), threading.Event()
    costly = Verifier(f"SCRAM-SHA-256$100000:c2FsdA==${'A' * 43}=:{'A' * 43}=")
    endless = COSTLY_HASHES.start(end.wait)
    catalogs = Catalogs(180000, roles={"app": RoleFacts("app", LOGIN, costly)})
    waiting = asyncio.create_task(checks.checked(Key("default", "other"), catalogs, cluster(app="a")))
    try:
        catalogs = Catalogs(180000, roles={"app": RoleFacts("app", LOGIN, verifier("a"))})
        assert (await checks.checked(KEY, catalogs, cluster(app="a"))).roles["app"].password_fits
        assert not waiting.done()
    finally:
        end.set()
        await asyncio.gather(endless, waiting)


async def test_a_verifier_that_is_too_costly_to_check_is_a_wrong_password() -> None:
    """Any role can store such a verifier with ALTER ROLE."""
    absurd = Verifier(f"SCRAM-SHA-256$999999999:c2FsdA==${'A' * 43}=:{'A' * 43}=")
    catalogs = Catalogs(180000, roles={"app": RoleFacts("app", LOGIN, absurd)})
    async with asyncio.timeout(60):
        assert not (await PasswordChecks().checked(KEY, catalogs, cluster(app="a"))).roles["app"].password_fits


async def test_a_changed_secret_or_role_is_checked_again() -> None:
    checks = PasswordChecks()

    async def fits(stored: str, desired: str) -> bool:
        catalogs = Catalogs(180000, roles={"app": RoleFacts("app", LOGIN, verifier(stored))})
        return (await checks.checked(KEY, catalogs, cluster(app=desired))).roles["app"].password_fits

    assert await fits("old", "old")
    assert not await fits("old", "new")
    assert await fits("new", "new")
    assert not await fits("new", "old")
