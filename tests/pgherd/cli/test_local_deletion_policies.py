"""Under ``pgherd up``, localkube refuses the deletions that the chart's admission policies refuse."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from localkube.api import Status
from localkube.registry import Registry
from localkube.store import Store
from localkube.verbs import CRDS, Verbs
from pgherd.api.crd import postgresql_crd
from pgherd.cli.local.deletion_policies import CLUSTERS, refuse_deletion
from pgherd.facts.deletion_protection import only_copy_refusal, refusal
from pgherd.facts.key import Key
from pgjobs.keys import ONLY_COPY, PROTECTED
from tests.support.platform.clusters import manifest


def test_protected_clusters_and_only_copies_keep_their_namespace(tmp_path: Path) -> None:
    with closing(Store(tmp_path / "objects.sqlite")) as store:
        api = Verbs(store, Registry(), policy=refuse_deletion)

        def answer(resource: str, *key: str) -> str:
            try:
                api.admit_deletion(api.kind(resource), (key[0], key[1]))
            except Status as status:
                return str(status)
            return "deleted"

        assert answer("namespaces", "", "default") == "deleted", "the CRD is missing"
        volume = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        metadata = {"name": "pgdata-acid-a-0", "namespace": "default", "labels": {ONLY_COPY: "acid-a"}}
        api.create("persistentvolumeclaims", {"metadata": metadata, "spec": volume})
        assert answer("namespaces", "", "default").endswith(only_copy_refusal(Key("default", "acid-a")))
        api.delete("persistentvolumeclaims", "default", "pgdata-acid-a-0")
        assert answer("namespaces", "", "default") == "deleted"

        metadata = {"name": "pgdata-acid-c-0", "namespace": "default", "labels": {PROTECTED: "acid-c"}}
        api.create("persistentvolumeclaims", {"metadata": metadata, "spec": volume})
        assert answer("namespaces", "", "default").endswith(refusal(Key("default", "acid-c")))
        api.delete("persistentvolumeclaims", "default", "pgdata-acid-c-0")

        api.create(CRDS, postgresql_crd())
        cluster = manifest("acid-b", deletionProtection=True)
        api.create(CLUSTERS, {**cluster, "metadata": {"name": "acid-b", "namespace": "default"}})
        for refused in (answer(CLUSTERS, "default", "acid-b"), answer("namespaces", "", "default")):
            assert refused.endswith(refusal(Key("default", "acid-b")))
