from __future__ import annotations

from tests.support.kube.kubeservers import kubernetes_server

__all__ = ["kubernetes_server"]
