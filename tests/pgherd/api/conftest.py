"""The real API server of tests/support/kube/kubeservers.py as a fixture for this folder."""

from tests.support.kube.kubeservers import kubernetes_server

__all__ = ["kubernetes_server"]
