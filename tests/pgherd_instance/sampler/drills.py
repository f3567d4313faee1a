"""The steps of a drill: learn the usual load, wait for a cause, and apply its fixes."""

from __future__ import annotations

import os
import re
import time

import pytest

from tests.pgdiagnosis.recordings import Recording, leading_cause
from tests.pgherd_instance.sampler.shops import Shop

PREVENTIVE = ("idle_in_transaction_session_timeout", "idle_session_timeout", "max_wal_size", "pg_prepared_xacts")


def spread(plants):
    """Return the plants as parameters for four workers. One would take an hour, and more would disturb each other."""
    return [pytest.param(plant, marks=pytest.mark.xdist_group(f"plants-{n % 4}")) for n, plant in enumerate(plants)]


def learn_the_usual(shop: Shop, frames: int = 3) -> None:
    shop.frame(1, 1.0)
    for _ in range(frames):
        shop.frame(8, 0.5)


def carry_out(shop, fix):
    """Run a fix that needs no operator, and return whether it should end the incident."""
    if any(word in fix.code for word in PREVENTIVE) or "applies to new connections" in fix.note:
        return False
    if fix.database:
        shop.sql(fix.code, user="postgres", dbname=fix.database)
    elif fix.signals:
        assert shop.sql(f"SELECT pg_{fix.code.split()[1]}_backend({fix.signals})", user="postgres")
    elif parameter := re.fullmatch(r"pgherd set NAME postgresql\.parameters\.(\S+)=(\S+)", fix.code):
        shop.configure(*parameter.groups())
    else:
        return False
    return True


def first_cause(shop, wanted, seconds, words=""):
    """Return the first cause of the first frame in which it is the ``wanted`` one, or else of the last frame."""
    deadline = time.monotonic() + seconds
    while True:
        causes = shop.frame(10, 1.0).causes
        print(causes[:2])  # noqa: T201 - pytest shows it after a failure
        first = leading_cause(causes, wanted)
        is_wanted = first.cause == wanted and words in first.title if first else wanted is None
        if is_wanted or time.monotonic() > deadline:
            return first


def assert_named_and_fixed(shop, name, kind, words=""):
    cause = first_cause(shop, kind, 50, words)
    assert cause
    assert cause.cause == kind
    assert words in cause.title
    if os.environ.get("PGHERD_RECORD_FRAMES"):
        Recording(kind, words, *shop.history.diagnosed).save(name)
    if any([carry_out(shop, fix) for fix in cause.fixes]):  # noqa: C419 - all must run
        assert first_cause(shop, None, 50) is None
