"""Differences between the chart's permissions and the requests in ``test_installation.py``."""

from __future__ import annotations

NOT_SEEN_HERE = {
    "delete configmaps": "what Patroni left, after the last pod",
    "delete endpoints": "the same",
    "create endpoints": 'for clusters of kubernetes_use_configmaps: "false"',
    "get endpoints": "the same",
    "patch endpoints": "the same",
    "patch persistentvolumeclaims": "a volume that grows",
    "delete persistentvolumeclaims": "volumes are made by a controller",
    "create pods": "the check of spec.extensions",
    "delete pods": "a rolling update",
    "patch pods/resize": "a running pod gets more CPU",
    "patch pods/status": "a node that falls silent",
    "delete postgresqls.acid.zalan.do": "a look into the past whose time is over",
    "patch pods": "annotations of the manifest",
    "get pods": "a superuser that cannot log in",
    "get pods/exec": "the same",
    "create pods/exec": "the same, asked for by Kubernetes 1.35",
    "create deployments.apps": "a pooler: after its role is made in the database",
    "get deployments.apps": "the same",
    "patch deployments.apps": "the same",
    "delete deployments.apps": "the same",
    "create customresourcedefinitions.apiextensions.k8s.io": "Helm made them",
    "get namespaces": "a scrape while a cluster has no pods",
    "get events": "an event that was said by a previous process",
    "list events": "a pod that is overdue",
    "patch events": "an event that comes again",
    "get secrets": "a Secret that was there before its cluster",
    "patch secrets": "labels and annotations that change",
    "get services": "an object of that name that was there before its cluster",
    "get statefulsets.apps": "the same",
    "get cronjobs.batch": "the same",
    "get poddisruptionbudgets.policy": "the same",
    "create postgresoperations.pgherd.io": "operations, of which there is none here",
    "get postgresoperations.pgherd.io": "the same",
    "patch postgresoperations.pgherd.io": "the same",
    "delete postgresoperations.pgherd.io": "the same",
    "patch postgresoperations.pgherd.io/status": "the same",
    "patch certificatesigningrequests.certificates.k8s.io/approval": "people who ask for a login, of whom is none here",
    "create subjectaccessreviews.authorization.k8s.io": "the same",
    "approve signers.certificates.k8s.io pgherd.io/login": "the same; and the server looks for it by itself",
}
"""Permissions that this test does not exercise, with the reason."""

WITHOUT_CLUSTER_WIDE_RIGHTS = {
    "get customresourcedefinitions.apiextensions.k8s.io fabriceventstreams.zalando.org": "may be there",
    "get customresourcedefinitions.apiextensions.k8s.io postgresoperations.pgherd.io": "the same",
    "list fabriceventstreams.zalando.org": "so it is tried, and a cluster with streams would say so",
    "get customresourcedefinitions.apiextensions.k8s.io postgresteams.acid.zalan.do": "the same",
    "get customresourcedefinitions.apiextensions.k8s.io postgresqls.acid.zalan.do": "a deletion counts as meant",
    "list certificatesigningrequests.certificates.k8s.io": "pgherd login gives no logins, which is said in the log",
    "get priorityclasses.scheduling.k8s.io demo-pgherd-pod": "a missing one shows when a pod is refused",
    "list leases.coordination.k8s.io": "pods of a silent node stay in their Services longer, which is said in the log",
    "list nodes": "primaries do not leave nodes that are drained, which is said in the log",
}
"""Requests that are denied to an operator with only Roles, which works without them."""
