"""Kubernetes refuses to delete a protected cluster or its namespace. No operator runs."""

from __future__ import annotations

import subprocess
import sys

import pytest

from pgherd.api.crd import postgresql_crd
from pgherd.facts.deletion_protection import only_copy_refusal, refusal
from pgherd.facts.key import Key
from pgjobs.keys import ONLY_COPY, PROTECTED
from tests.support.host.polling import eventually
from tests.support.kube.kubeservers import own_kubernetes
from tests.support.platform.clusters import manifest
from tests.system.chart.conftest import CHART, Helm

SERVED = ("--kube-version", "1.30.0-eks-1")
NAMESPACES = "/api/v1/namespaces"
CLUSTERS = "/apis/acid.zalan.do/v1/namespaces/{}/postgresqls"
CONTROLLER = {"Impersonate_User": "system:serviceaccount:kube-system:namespace-controller"}


@pytest.mark.parametrize(
    ("values", "options", "count"),
    [
        ({}, SERVED, 8),
        ({}, (), 8),
        ({}, ("--kube-version", "1.29.9"), 0),
        ({"deletionPolicies.enabled": False}, SERVED, 0),
        ({"rbac.create": False}, SERVED, 0),
    ],
)
def test_the_chart_has_the_policies_where_it_can(helm, values, options, count):
    assert sum("AdmissionPolicy" in one["kind"] for one in helm.objects(values, *options)) == count


@pytest.mark.system
def test_only_protected_clusters_and_their_namespaces_are_refused(helm_path, tmp_path):
    with own_kubernetes(tmp_path) as server:

        def answer(path, **headers):
            deletion = server.call("DELETE", f"{path}?dryRun=All", **headers)
            return "deleted" if deletion.code == 200 else deletion.body["message"]

        def doctor():
            command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", server.kubeconfig, "-n", "shop", "doctor"]
            return subprocess.run([*command, "-o", "json"], capture_output=True, text=True, check=False).stdout

        helm, shop = Helm(helm_path, tmp_path, server.kubeconfig), f"{CLUSTERS.format('shop')}/acid-shop"
        helm("install", "demo", str(CHART), "--skip-crds", "--set", "configTarget=ConfigMap")
        for name in ("shop", "plain", "empty", "kept", "safe"):
            server.call("POST", NAMESPACES, {"metadata": {"name": name}})
        assert "deletion protection" not in doctor()
        assert answer(f"{NAMESPACES}/empty") == "deleted", "the CRD is missing"

        volume = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        for namespace, labels in {"kept": {ONLY_COPY: "acid-b"}, "safe": {PROTECTED: "acid-b"}, "plain": {}}.items():
            claim = {"metadata": {"name": "pgdata-acid-b-0", "labels": labels}, "spec": volume}
            assert server.call("POST", f"{NAMESPACES}/{namespace}/persistentvolumeclaims", claim).code == 201
        kept = only_copy_refusal(Key("kept", "acid-b"))
        eventually(lambda: answer(f"{NAMESPACES}/kept").endswith(kept), "a kept volume needs no CRD")
        protected = refusal(Key("safe", "acid-b"))
        eventually(lambda: answer(f"{NAMESPACES}/safe").endswith(protected), "a protected volume needs no CRD")
        server.call("DELETE", f"{NAMESPACES}/kept/persistentvolumeclaims/pgdata-acid-b-0")
        eventually(lambda: answer(f"{NAMESPACES}/kept") == "deleted", "a deleted claim keeps nothing")

        server.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", postgresql_crd())
        eventually(lambda: server.call("POST", CLUSTERS.format("plain"), manifest("acid-a")).code == 201)
        server.call("POST", CLUSTERS.format("shop"), manifest("acid-a", deletionProtection=False))
        server.call("POST", CLUSTERS.format("shop"), manifest("acid-shop", deletionProtection=True))
        for path in (shop, CLUSTERS.format("shop"), f"{NAMESPACES}/shop"):
            eventually(lambda path=path: answer(path).endswith(refusal(Key("shop", "acid-shop"))), f"{path} stays")
        allowed = (f"{NAMESPACES}/plain", f"{NAMESPACES}/empty", CLUSTERS.format("plain"), shop.replace("-shop", "-a"))
        assert {*map(answer, allowed), answer(shop, **CONTROLLER)} == {"deleted"}
        assert "the admission policies are installed" in doctor()

        helm("uninstall", "demo")
        assert "deleting the namespace destroys acid-shop" in doctor()
