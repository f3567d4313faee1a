"""Ten seeds of :mod:`.seeded_user` share one cluster. Each takes an edit, two quiet actions and a slow one."""

from __future__ import annotations

import logging
import random
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser

from tests.support.clients.browser import Visitor, visiting
from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.suite.tiers import every
from tests.system.e2e.console.seeded_user import EDITS, QUIET, SLOW, User

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-seeded-user")]

logger = logging.getLogger(__name__)


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def shop(place: Platform) -> Cluster:
    cluster = Cluster(place.api, "acid-shop").create(patroni=SYNCHRONOUS, usersWithSecretRotation=["foo_user"])
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "the first backup exists")
    return cluster


@pytest.fixture(scope="module")
def console(place: Platform, browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Visitor]:
    with visiting(browser, place.kubeconfig_with_namespace(), tmp_path_factory.mktemp("console")) as one:
        yield one


@pytest.mark.parametrize("seed", every(10, range(10)))
def test_the_cluster_does_what_the_console_said(shop: Cluster, console: Visitor, seed: int) -> None:
    dice, page, failures = random.Random(seed), console.window(), list[str]()
    page.on("dialog", lambda dialog: dialog.accept())
    page.on("pageerror", lambda error: failures.append(str(error)))
    page.on("response", lambda answer: failures.append(answer.url) if answer.status >= 500 else None)
    actions = [dice.choice(EDITS), *dice.sample(QUIET, 2), SLOW[seed % len(SLOW)]]
    dice.shuffle(actions)
    shop.wait_healthy()
    try:
        for action in actions:
            logger.info("seed %d: %s", seed, action.__name__)
            action(User(page, console.origin, shop, dice))
    except Exception as error:
        error.add_note(f"{page.url} shows:\n{page.locator('body').inner_text()}\n{console.log.read_text()[-3000:]}")
        raise
    finally:
        console.leave()
    assert failures == []
