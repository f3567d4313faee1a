"""The node, the service proxy and the controllers, which :func:`equip` attaches to a cluster."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from localkube.cluster import Cluster
from localkube.controllers import claims, cronjob, deployment, endpoints, garbage, job, namespaces, statefulset
from localkube.node.agent import Agent, NodeSettings
from localkube.node.proxy import ServiceProxy

TOKEN_SECONDS = 10 * 365 * 24 * 3600
"""Patroni reads its kubeconfig once, when it starts, so a pod's token must outlast the pod."""


@dataclass(frozen=True)
class ClusterAccess:
    cluster: Cluster

    @property
    def server(self) -> dict[str, str]:
        return self.cluster.server_for_pods

    def service_account_token(self, namespace: str, name: str, pod: str) -> str:
        return self.cluster.accounts.issue(namespace, name, TOKEN_SECONDS, pod)

    def restart_held(self, namespace: str, pod: str) -> bool:
        return self.cluster.faults.restart_held(namespace, pod)


def equip(cluster: Cluster, settings: NodeSettings) -> Agent:
    """To be called before ``cluster.start()``; the agent's ``drain`` ends all pods before ``cluster.stop()``."""
    proxy = ServiceProxy()
    agent = Agent(settings, ClusterAccess(cluster), proxy)
    cluster.node = agent
    cluster.runners = (
        agent.run,
        proxy.run,
        statefulset.run,
        deployment.run,
        job.run,
        cronjob.run,
        endpoints.run,
        partial(claims.run, home=settings.home, limited=settings.limited_volumes),
        garbage.run,
        namespaces.run,
    )
    return agent
