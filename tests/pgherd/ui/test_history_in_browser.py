"""The History page in a real browser, while entries are added. The test writes them instead of an operator."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
from playwright.sync_api import Browser, expect

from pgherd.api.crd import crds
from pgherd.history.ledger import Cause, Entry, Ledger, Origin
from pgherd.history.pages import history_of, store
from tests.pgherd.cli.servers import ROOT
from tests.support.clients.browser import MILLISECONDS, visiting
from tests.support.kube.api_client import Api, eventually
from tests.support.kube.kubeservers import run_localkube

pytestmark = pytest.mark.long

MANIFEST = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
NAME = MANIFEST["metadata"]["name"]
CLUSTER = f"/apis/acid.zalan.do/v1/namespaces/default/postgresqls/{NAME}"


def record(api: Api, *origins: Origin) -> None:
    """Store one entry for each origin. The console watches the cluster, so that changes too."""
    now = datetime.now(UTC)
    entries = tuple(Entry(number, now, (Cause(origin=origin),), ended=now) for number, origin in enumerate(origins, 1))
    data = store(Ledger(entries=entries), limit=len(entries)).data
    history = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": history_of(NAME)}, "data": data}
    api.apply(f"/api/v1/namespaces/default/configmaps/{history_of(NAME)}", history)
    api.merge(CLUSTER, {"spec": {"numberOfInstances": len(entries)}})


def test_a_new_entry_opens_and_a_closed_one_stays_closed(browser: Browser, tmp_path: Path) -> None:
    with run_localkube(tmp_path) as server:
        api = Api(server.url, server.token)
        for crd in crds():
            api.apply(f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{crd['metadata']['name']}", crd)
        eventually(lambda: api.apply(CLUSTER, MANIFEST), "the cluster is stored")
        record(api, Origin.CREATION)
        with visiting(browser, server.kubeconfig, tmp_path) as visitor:
            page = visitor.open(f"/clusters/default/{NAME}/history")
            expect(page.locator("#live")).to_have_text("live", timeout=MILLISECONDS)
            entries = page.locator(".entries details")
            entries.locator("summary").click()

            record(api, Origin.CREATION, Origin.CONFIGURATION)
            expect(entries).to_have_count(2, timeout=MILLISECONDS)
            assert entries.evaluate_all("all => all.map((entry) => entry.open)") == [True, False]
            visitor.leave()
