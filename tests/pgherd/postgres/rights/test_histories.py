"""The same manifest gives each Secret the same rights, in any order of edits."""

from __future__ import annotations

import logging
import random

import pytest

from tests.pgherd.postgres.rights.histories import User, Wishes
from tests.pgherd.postgres.rights.installation import installation
from tests.support.servers.postgresql_server import Server
from tests.support.suite.tiers import every

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("rights")]

EDITS = 12


@pytest.mark.parametrize("seed", every(50, range(100)))
async def test_a_history_ends_like_a_new_cluster(server: Server, seed: int) -> None:
    chance = random.Random(f"{server.major}/{seed}")
    async with installation(server) as cluster:
        user = User(cluster, Wishes(removal=chance.choice(("keep", "disable", "drop"))), chance)
        try:
            await user.live(EDITS)
        finally:
            logging.getLogger(__name__).warning("%s\n%s", "\n".join(user.told), user.wishes.spec())
        rights, leftovers = user.rights(), user.leftovers()

    async with installation(server) as cluster:
        expected = (await user.start_again(cluster)).rights()

    assert any(": alter " in right for right in expected)
    differences = {"lacks": expected - rights, "also has": rights - expected, "removed roles have": leftovers}
    assert not any(differences.values()), "\n".join(f"{kind}: {sorted(found)}" for kind, found in differences.items())
