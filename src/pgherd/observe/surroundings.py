"""Checks for the objects that all clusters in a namespace share.

They are not watched, because that would need permission to list every ServiceAccount and RoleBinding. An object's
existence is cached for :data:`CACHE_TTL` seconds, except while a cluster that needs it is unhealthy. A missing object
is fetched every time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.facts.account_role import AccountRole
from pgherd.facts.deletion_protection import has_policies
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.workloads import LabelSelector
from pgherd.facts.unknown import Unknown
from pgherd.kube.client import Kube, Selection
from pgherd.kube.optional import is_served
from pgherd.kube.resources import (
    DISRUPTION_BUDGETS,
    PLUGIN_POLICIES,
    POLICY_BINDINGS,
    SECRETS,
    SERVICE_ACCOUNTS,
    resource_of,
)

CACHE_TTL = 1800.0
POLICY_TTL = 60.0
DOUBT_TTL = 1.0
"""Seconds for which unhealthy clusters share an answer. They ask again until they are healthy."""


class Surroundings:
    """A cache of which shared objects exist."""

    def __init__(self, kube: Kube) -> None:
        self.kube = kube
        self._seen: dict[tuple[str, str, str], float] = {}
        self._roles: dict[tuple[str, str, str], AccountRole] = {}
        self._budgets: dict[str, tuple[float, Mapping[str, LabelSelector] | Unknown]] = {}
        self._policies: dict[str, tuple[float, tuple[str, ...] | Unknown]] = {}
        self._bindings: tuple[float, bool | Unknown] | None = None

    async def has_deletion_policies(self) -> bool | Unknown:
        """True if the admission policies of :mod:`pgherd.facts.deletion_protection` are installed."""
        now = asyncio.get_running_loop().time()
        if self._bindings is None or self._bindings[0] + POLICY_TTL <= now:
            try:
                self._bindings = now, has_policies(one.metadata.name for one in await self.kube.list(POLICY_BINDINGS))
            except NotFound:
                self._bindings = now, False
            except Forbidden:
                self._bindings = now, Unknown(f"the operator may not list {POLICY_BINDINGS.plural}")
        return self._bindings[1]

    async def plugin_policies(self, namespace: str) -> tuple[str, ...] | Unknown:
        """Return the kinds of network plugins' policies that exist in the namespace, or for all namespaces."""
        now = asyncio.get_running_loop().time()
        if namespace not in self._policies or self._policies[namespace][0] + POLICY_TTL <= now:
            try:
                served = [kind for kind in PLUGIN_POLICIES if await is_served(self.kube, kind)]
                used = [kind.name for kind in served if await self.kube.list(kind, Selection(namespace))]
                self._policies[namespace] = now, tuple(used)
            except Forbidden as refusal:
                self._policies[namespace] = now, Unknown(str(refusal))
            except PgherdError as error:
                return Unknown(str(error))
        return self._policies[namespace][1]

    async def budgets(self, namespace: str, *, fresh: bool) -> Mapping[str, LabelSelector] | Unknown:
        """Return the selectors of all disruption budgets by name. The caches have only those with our labels."""
        now = asyncio.get_running_loop().time()
        if fresh or namespace not in self._budgets or self._budgets[namespace][0] + CACHE_TTL <= now:
            try:
                listed = await self.kube.list(DISRUPTION_BUDGETS, Selection(namespace))
                self._budgets[namespace] = now, {one.metadata.name: one.spec.selector for one in listed}
            except Forbidden as refusal:
                self._budgets[namespace] = now, Unknown(str(refusal))
        return self._budgets[namespace][1]

    async def secret(self, namespace: str, name: str) -> SecretObject | None:
        """A credential that the manifest puts into another namespace, which no cache need follow."""
        return await self.kube.find(SECRETS.at(namespace, name))

    async def known(self, kind: str, namespace: str, names: Iterable[str], *, doubt: bool = False) -> frozenset[str]:
        """Return those of ``names`` that exist. With ``doubt``, only a very recent answer counts."""
        now = asyncio.get_running_loop().time()
        ttl = DOUBT_TTL if doubt else CACHE_TTL
        existing = []
        for name in names:
            key = (kind, namespace, name)
            if self._seen.get(key, -ttl) + ttl <= now:
                found = await self.kube.find(resource_of(kind).whole().at(namespace, name))
                if found is None:
                    self._seen.pop(key, None)
                    continue
                self._seen[key] = now
                if kind == SERVICE_ACCOUNTS.kind:
                    self._roles[key] = AccountRole.of(found["metadata"])
            existing.append(name)
        return frozenset(existing)

    def account_role(self, namespace: str, config: OperatorConfiguration) -> AccountRole | None:
        """Return the role that :meth:`known` saw. An outdated one is about to change, so it leaves the cache."""
        key = (SERVICE_ACCOUNTS.kind, namespace, config.kubernetes.pod_service_account_name)
        role = self._roles.get(key) if key in self._seen else None
        if role is not None and role.is_outdated(config):
            del self._seen[key]
        return role
