"""Copies and the archive's reader keep the source's operator and cloud identity."""

from __future__ import annotations

from datetime import UTC, datetime

from pgherd.client.recovery.archive_pod import pod_metadata
from pgherd.client.recovery.expiry import describe_clone
from pgherd.client.recovery.inherited import with_inherited
from pgherd.client.recovery.temporary_clone import clone_manifest, with_logins
from pgjobs.keys import CONTROLLER
from tests.support.platform.clusters import manifest

IDENTITY, ROLE = {"azure.workload.identity/use": "true"}, {"iam.amazonaws.com/role": "backups"}
SELECTOR = {"application": "spilo", "cluster-name": "acid-shop"}
INHERITED = {**IDENTITY, "app.kubernetes.io/instance": "shop", "kustomize.toolkit.fluxcd.io/name": "shop"}
POD = {"labels": {**SELECTOR, **INHERITED}, "annotations": {**ROLE, "argocd.argoproj.io/tracking-id": "shop"}}


def test_a_copy_gets_what_reaches_the_pods_except_tracking_keys():
    source = manifest("acid-shop", backup={"recover": True, "retain": 3})
    source["metadata"] |= {"namespace": "team", "uid": "", "labels": {**INHERITED, "stage": "production"}}
    source["metadata"]["annotations"] = {**POD["annotations"], CONTROLLER: "second"}
    copy = with_inherited(clone_manifest(source, "latest", "acid-copy", datetime.now(UTC)), source, POD)
    assert copy["metadata"]["labels"] == IDENTITY
    annotations = copy["metadata"]["annotations"]
    assert {key: annotations[key] for key in annotations if "pgherd.io" not in key} == {**ROLE, CONTROLLER: "second"}
    assert copy["spec"]["backup"] == {"retain": 3}
    assert copy["spec"]["clone"]["timestamp"] == "latest"
    assert describe_clone(copy).startswith("is a clone of acid-shop and expires")


def test_the_reader_has_the_identity_but_is_no_member():
    metadata = pod_metadata({"selector": {"matchLabels": SELECTOR}, "template": {"metadata": POD}})
    assert metadata == {"labels": {**IDENTITY, "application": "pgherd"}, "annotations": ROLE}


def test_a_copy_gets_passwords_of_its_own():
    kept = {"memberOf": ["pg_monitor"]}
    source = manifest("acid-shop", userOptions={"foo_user": {"passwordFrom": {"name": "a", "key": "b"}, **kept}})
    source["metadata"] |= {"namespace": "team", "uid": ""}
    copy = clone_manifest(source, "latest", "acid-copy", datetime.now(UTC))
    assert "userOptions" not in copy["spec"]
    assert with_logins(copy, source)["spec"]["userOptions"] == {"foo_user": kept}
