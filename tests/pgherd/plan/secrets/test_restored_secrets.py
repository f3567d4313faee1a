"""The Secrets of a namespace that was restored under another name."""

from __future__ import annotations

import pytest

from pgherd.desired.databases.connection_keys import connection_values
from pgherd.desired.databases.secrets import encoded
from pgherd.facts.key import Key
from pgherd.plan.secrets.restored_secrets import original_namespace, plan_restored_secrets
from pgjobs.admission import stamp
from tests.pgherd.plan.worlds import decoded

COPY = Key("trial", "acid-shop")


def data_for(host):
    return {key: encoded(value) for key, value in connection_values(host, "shop", "app", "secret").items()}


def patches(host, namespace="trial"):
    secret = decoded({"kind": "Secret", "metadata": {"name": "app", "namespace": namespace}, "data": data_for(host)})
    return [step.patch["data"] for step in plan_restored_secrets(COPY, "shop", [secret])]


@pytest.mark.parametrize("service", ["acid-shop", "acid-shop-pooler"])
def test_each_key_leads_to_the_copy(service):
    (patch,) = patches(f"{service}.shop.svc")
    patched = data_for(f"{service}.shop.svc") | {key: value.reveal() for key, value in patch.items()}
    assert patched == data_for(f"{service}.trial.svc")


@pytest.mark.parametrize(
    ("host", "namespace"),
    [("acid-shop.shop.svc", "shop"), ("old-acid-shop.shop.svc", "trial"), ("acid-shop.shopping.svc", "trial")],
)
def test_other_namespaces_and_clusters_keep_their_addresses(host, namespace):
    assert patches(host, namespace) == []


@pytest.mark.parametrize(
    ("annotations", "expected"),
    [({}, ""), (stamp("trial", "own"), ""), (stamp("trial", "other"), ""), (stamp("shop", "other"), "shop")],
)
def test_only_a_copy_from_another_namespace_is_evidence(annotations, expected):
    state = decoded({"kind": "ConfigMap", "metadata": {"uid": "own", "annotations": annotations}})
    assert original_namespace(COPY, [state]) == expected
