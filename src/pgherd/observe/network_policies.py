"""Reads the policies that may restrict the pods of a Spilo cluster. Only the operator does, because it watches them."""

from __future__ import annotations

from dataclasses import replace

from pgherd.desired.network.network_policy import patroni_policy_name
from pgherd.facts.objects.services import NamespacePolicies
from pgherd.facts.observed import Observed
from pgherd.facts.spilo import runs_spilo
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.resources import NETWORK_POLICIES
from pgherd.observe.surroundings import Surroundings


async def with_network_policies(caches: Caches, surroundings: Surroundings, observed: Observed) -> Observed:
    """Add the policy for Patroni's port to the children, and those of the namespace to a Spilo cluster."""
    key, kind = observed.key, NETWORK_POLICIES.kind
    if refusal := caches.refusals(key.namespace).get(kind):
        return replace(observed, network_policies=Unknown(str(refusal.error)))
    if not caches.watches(NETWORK_POLICIES, key.namespace):
        return observed
    store, name = caches.store(NETWORK_POLICIES), patroni_policy_name(key.name)
    own = {name: found} if (found := store.get(key.namespace, name)) and found.metadata.ownership else {}
    observed = replace(observed, children={kind: own, **observed.children})
    if not own and not runs_spilo(observed):
        return observed
    of_plugins = await surroundings.plugin_policies(key.namespace)
    if isinstance(of_plugins, Unknown):
        return replace(observed, network_policies=of_plugins)
    others = tuple(one for one in store if one.metadata.namespace == key.namespace and one.metadata.name not in own)
    return replace(observed, network_policies=NamespacePolicies(others, of_plugins))
