"""Secrets from before a changed name template are found, even without permission to list Secrets."""

from __future__ import annotations

import base64
from typing import Any

import pytest

from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.desired.context import Context
from pgherd.kube.caches import Caches
from pgherd.kube.resources import POSTGRESQLS, SECRETS, STATEFUL_SETS
from pgherd.observe.previous_secrets import claimed_elsewhere, clone_secret, previous_names
from pgjobs.keys import APPLIED, SECRET_CLUSTER
from tests.pgherd.desired.contexts import configuration, manifest
from tests.pgherd.plan.worlds import KEY, LEADER, decoded, observed

TEMPLATE = "{}.{}.credentials.postgresql.acid.zalan.do"
RENAMED = configuration(secret_name_template="{cluster}.{username}.login")


def secret(name: str, username: str, namespace: str = KEY.namespace, cluster: str = KEY.name, **more: str) -> Any:
    data = {"username": username, "password": "theirs"}
    metadata = {
        "name": name,
        "namespace": namespace,
        "resourceVersion": "1",
        "labels": {"cluster-name": cluster},
        "annotations": {APPLIED: "1", **more},
    }
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    return decoded({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": encoded})


def context(**spec: Any) -> Context:
    return Context(postgresql=parse_postgresql(manifest(**spec)), config=RENAMED)


def test_the_pod_template_gives_the_previous_names() -> None:
    """The superuser's name appears twice in the name of its Secret: ``postgres`` and ``postgresql``."""
    caches, statefulset = Caches(), observed([LEADER]).statefulset
    assert statefulset is not None
    caches.store(STATEFUL_SETS).put(statefulset)
    found = previous_names(caches, KEY, context(users={"web_site": []}))
    assert set(found) == {TEMPLATE.format(role, KEY.name) for role in ("postgres", "standby", "web-site")}
    assert previous_names(Caches(), KEY, context()) == ()


def test_secrets_in_other_namespaces() -> None:
    caches = Caches()
    for claim in (str(KEY), "other/acid-demo"):
        name = TEMPLATE.format("shop.app", claim.partition("/")[0])
        caches.store(SECRETS).put(secret(name, "shop.app", "shop", **{SECRET_CLUSTER: claim}))
    found = claimed_elsewhere(caches, KEY, context(users={"shop.app": []}))
    assert list(found) == [f"shop/{TEMPLATE.format('shop.app', 'pg-demo')}"]
    assert claimed_elsewhere(caches, KEY, context(users={"app": []})) == {}


@pytest.mark.parametrize(("exists", "expected"), [(False, TEMPLATE.format("standby", "acid-old")), (True, "")])
def test_a_clone_of_a_deleted_cluster_reads_the_secret_that_is_left(exists: bool, expected: str) -> None:
    caches = Caches()
    caches.store(SECRETS).put(secret(TEMPLATE.format("standby", "acid-old"), "standby", cluster="acid-old"))
    if exists:
        source = manifest()
        source["metadata"] = {"name": "acid-old", "namespace": KEY.namespace, "resourceVersion": "1"}
        caches.store(POSTGRESQLS).put(decoded(source))
    ctx = context(clone={"cluster": "acid-old"})
    assert clone_secret(caches, ctx.postgresql, ctx) == expected
