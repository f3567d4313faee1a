"""Observes one cluster: first the caches (:mod:`pgherd.observe.children`), then Patroni if a pod is running.

Errors of members and databases become :class:`~pgherd.facts.unknown.Unknown`. Only API server errors propagate, because
no decision is possible without it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.databases.user_options import password_sources
from pgherd.desired.known_names import known_names
from pgherd.desired.network.disruption_budgets import desired_replica_budget
from pgherd.desired.pods.references import Reference, pod_references
from pgherd.desired.pods.store import store_references
from pgherd.desired.server_certificate import server_tls
from pgherd.desired.store_situation import store_choice
from pgherd.errors import Forbidden, ManifestError
from pgherd.facts.deletion_protection import is_protected
from pgherd.facts.draining_nodes import draining, lost
from pgherd.facts.extensions import have_image_volumes
from pgherd.facts.key import Key
from pgherd.facts.members import PatroniCluster
from pgherd.facts.named_objects import NamedObjects
from pgherd.facts.objects.fingerprint import Learned
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.teams import Teams
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.reports.archive import archive_of
from pgherd.facts.secret_owner import Recipient
from pgherd.facts.source import SourceCluster
from pgherd.facts.unknown import Unknown
from pgherd.facts.zones import member_zones
from pgherd.http_library import aiohttp
from pgherd.kube.caches import Caches
from pgherd.kube.claims import read_claims
from pgherd.kube.resources import CLAIMS, SECRETS
from pgherd.lanes import computed
from pgherd.observe.backup_key import secret_without_key
from pgherd.observe.certificate_trial import tls_files
from pgherd.observe.children import on_request, read_children
from pgherd.observe.followers import followers, siblings
from pgherd.observe.instances import instances
from pgherd.observe.logins import pending_logins
from pgherd.observe.manifest import read_manifest
from pgherd.observe.members import ask_members, member_statuses
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.observe.network_policies import with_network_policies
from pgherd.observe.partner import find_partner
from pgherd.observe.patroni_state import read_patroni_state
from pgherd.observe.poolers import answering_gates
from pgherd.observe.previous_secrets import claimed_elsewhere, clone_secret, previous_names
from pgherd.observe.recipients import read_recipients
from pgherd.observe.refusals import read_refusals
from pgherd.observe.source_cluster import source_cluster
from pgherd.observe.stale_slices import with_stale_slices
from pgherd.observe.surroundings import Surroundings
from pgherd.observe.teams import TeamsReader
from pgjobs.keys import ONLY_COPY


@dataclass(frozen=True)
class Observer:
    """The sources of an observation.

    ``learned`` is :attr:`pgherd.kube.client.Kube.learned`. ``unread`` maps uncached kinds to the reason; a user may
    have fewer permissions than the operator. Without ``teams``, team membership is not queried.
    """

    caches: Caches
    http: aiohttp.ClientSession = field(repr=False)
    surroundings: Surroundings
    named: NamedObjectsReader
    learned: Container[Learned] = ()
    unread: Mapping[str, str] = field(default_factory=dict)
    teams: TeamsReader | None = None

    async def observe(self, key: Key, resource: PostgresqlResource | None, config: OperatorConfiguration) -> Observed:
        """Observe a cluster. For a deleted one, ``resource`` is None or its last known state."""
        manifest = await computed(read_manifest, resource) if resource is not None else None
        named = await self._named(key, resource, manifest, config)
        is_cached = not self.caches.refusals(key.namespace)
        names = {} if is_cached else await computed(self._known_names, key, manifest, config, named)
        read = await read_children(self.caches, self.surroundings.kube, key, names, on_request(config))
        children, unread = read.by_kind, {**read.unread, **self.unread}
        recipients: Mapping[str, Recipient] = {}
        if isinstance(manifest, Postgresql):
            context = Context(postgresql=manifest, config=config)
            secrets = children.setdefault("Secret", {})
            secrets |= await computed(claimed_elsewhere, self.caches, key, context)
            if config.kubernetes.enable_cross_namespace_secret:
                secrets |= await self._secrets_elsewhere(key, manifest, config, unread)
                recipients = await read_recipients(self.surroundings.kube, context)
        going = draining(
            self.caches.nodes(), config.kubernetes.node_readiness_label, config.kubernetes.node_drain_taints
        )
        silent = lost(self.caches.nodes())
        observed = Observed(
            key=key,
            resource=resource,
            manifest=manifest,
            children=children,
            patroni=Unknown("no pod runs"),
            patroni_state=read_patroni_state(key.name, children, unread),
            learned=self.learned,
            leaving=going,
            staying=any(node.metadata.name not in {*going, *silent} for node in self.caches.nodes()),
            image_volumes=_has_extensions(manifest) and have_image_volumes(self.caches.nodes()),
            named=named,
            recipients=recipients,
            teams=await self._teams(resource, manifest, config),
            logins=await pending_logins(self.surroundings.kube, self.caches, key),
            unread=unread,
        )
        role_label = config.kubernetes.pod_role_label
        pods: list[Pod] = list(observed.pods)
        patroni, statuses, gates = await asyncio.gather(
            ask_members(self.http, pods, observed.known_state.lock_holder, key.name),
            member_statuses(self.http, pods),
            answering_gates(self.http, observed.pooler_gates),
        )
        account = config.kubernetes.pod_service_account_name
        source = SourceCluster()
        if isinstance(manifest, Postgresql):
            source = await computed(self._source, context, patroni)
        found = tuple(
            replace(instance, status=statuses.get(instance.name))
            for instance in instances(pods, patroni, role_label, silent)
        )
        desired = observed.statefulset.spec.replicas if observed.statefulset is not None else len(found) + 1
        doubt = len(found) < desired or not all(instance.is_healthy for instance in found)
        observed = replace(
            observed,
            patroni=patroni,
            gates=gates,
            source_cluster=source,
            followers=tuple(followers(self.caches, observed)),
            instances=found,
            zones=member_zones(pods, self.caches.nodes()),
            surroundings={
                kind: await self._surroundings(kind, Key(key.namespace, account), unread, doubt=doubt)
                for kind in ("ServiceAccount", "RoleBinding")
            },
            account_role=self.surroundings.account_role(key.namespace, config),
        )
        partner, others = find_partner(self.caches, observed), tuple(siblings(self.caches, observed))
        observed = await self._with_uncached_claims(replace(observed, partner=partner, siblings=others))
        observed = await with_network_policies(self.caches, self.surroundings, observed)
        observed = await with_stale_slices(self.surroundings.kube, observed)
        observed = replace(observed, refusals=await read_refusals(self.surroundings.kube, observed, datetime.now(UTC)))
        observed = await self._with_budgets(await self._with_backup_key(observed), config)
        if is_protected(resource) or any(ONLY_COPY in one.metadata.labels for one in observed.claims.values()):
            observed = replace(observed, has_deletion_policies=await self.surroundings.has_deletion_policies())
        return await self._with_store_secrets(observed, config)

    async def _with_budgets(self, observed: Observed, config: OperatorConfiguration) -> Observed:
        manifest = observed.manifest
        if not (
            isinstance(manifest, Postgresql) and desired_replica_budget(Context(postgresql=manifest, config=config))
        ):
            return observed
        is_drained = any(one.node in observed.leaving for one in observed.instances)
        return replace(observed, budgets=await self.surroundings.budgets(observed.key.namespace, fresh=is_drained))

    async def _with_backup_key(self, observed: Observed) -> Observed:
        archive = None if isinstance(observed.patroni, Unknown) else archive_of(observed.patroni.members)
        if archive is None or not archive.key or observed.statefulset is None:
            return observed
        variables = observed.statefulset.variables
        secret = await secret_without_key(self.named, observed.key.namespace, variables, archive.key)
        return replace(observed, named=replace(observed.named, secret_without_key=secret))

    async def _with_uncached_claims(self, observed: Observed) -> Observed:
        """Look for the claims that pods use and the caches lack. A user may have created them without our labels."""
        used = (name for one in observed.instances if one.node for name in observed.claim_names_of(one.name))
        names = [name for name in used if name not in observed.all_claims]
        if not names or CLAIMS.kind in observed.unread:
            return observed
        try:
            claims = await read_claims(self.surroundings.kube, observed.key.namespace, names)
        except Forbidden as refusal:
            return replace(observed, unread={**observed.unread, CLAIMS.kind: str(refusal)})
        return replace(observed, uncached_claims=claims)

    async def _with_store_secrets(self, observed: Observed, config: OperatorConfiguration) -> Observed:
        """Look for the Secrets of the store that the pods get. A cluster that keeps its store needs no others."""
        manifest, named, resource = observed.manifest, observed.named, observed.resource
        if not isinstance(manifest, Postgresql) or resource is None or resource.metadata.deleting or named.missing:
            return observed
        store = store_choice(observed, Context(postgresql=manifest, config=config)).store
        missing = await self.named.missing(observed.key, store_references(store))
        return replace(observed, named=replace(named, missing=missing))

    def _source(self, context: Context, patroni: PatroniCluster | Unknown) -> SourceCluster:
        source = source_cluster(self.caches, context.postgresql, context.config, patroni)
        return replace(source, clone_secret=clone_secret(self.caches, context.postgresql, context))

    def _references(self, manifest: Postgresql, config: OperatorConfiguration) -> list[Reference]:
        context = Context(postgresql=manifest, config=config)
        return list(pod_references(replace(context, clone_secret=clone_secret(self.caches, manifest, context))))

    async def _surroundings(self, kind: str, ref: Key, unread: dict[str, str], *, doubt: bool) -> frozenset[str]:
        try:
            return await self.surroundings.known(kind, ref.namespace, (ref.name,), doubt=doubt)
        except Forbidden as refusal:
            unread[kind] = str(refusal)
            return frozenset()

    async def _named(
        self,
        key: Key,
        resource: PostgresqlResource | None,
        manifest: Postgresql | ManifestError | None,
        config: OperatorConfiguration,
    ) -> NamedObjects:
        """Read the referenced objects, unless the cluster is being deleted."""
        if not isinstance(manifest, Postgresql) or resource is None or resource.metadata.deleting:
            return NamedObjects()
        tls = server_tls(manifest, config)
        named = await self.named.read(key.namespace, config, backup=bool(manifest.spec.enable_logical_backup))
        missing = await self.named.missing(key, await computed(self._references, manifest, config))
        context = Context(postgresql=manifest, config=config, infrastructure_roles=named.infrastructure_roles)
        files = list(tls_files(context))
        sources = await computed(password_sources, context) if manifest.spec.user_options else {}
        return replace(
            named,
            missing=missing,
            tls_fault=None if missing else await self.named.tls_fault(key, files),
            passwords={role: await self.named.password(key.namespace, role, one) for role, one in sources.items()},
            certificate=await self.named.certificate(key, tls),
            certificate_ends=await self.named.certificate_ends(key, tls),
        )

    async def _teams(
        self,
        resource: PostgresqlResource | None,
        manifest: Postgresql | ManifestError | None,
        config: OperatorConfiguration,
    ) -> Teams:
        if self.teams is None or not isinstance(manifest, Postgresql) or resource is None or resource.metadata.deleting:
            return Teams(doubts=("team membership was not queried",))
        return await self.teams.read(config, manifest.spec.team_id, self.caches.postgres_teams())

    async def _secrets_elsewhere(
        self, key: Key, manifest: Postgresql, config: OperatorConfiguration, unread: dict[str, str]
    ) -> dict[str, View]:
        """Credentials of this cluster in other namespaces (spec lifecycle 4.13), by ``NAMESPACE/name``.

        Those that may not be read are added to ``unread``.
        """
        secrets: dict[str, View] = {}
        for role_secret in await computed(role_secrets, Context(postgresql=manifest, config=config)):
            if role_secret.namespace == key.namespace:
                continue
            place = f"{role_secret.namespace}/{role_secret.name}"
            try:
                cached = self.caches.get(SECRETS, role_secret.namespace, role_secret.name)
                secret = cached or await self.surroundings.secret(role_secret.namespace, role_secret.name)
            except Forbidden as refusal:
                unread[f"Secret {place}"] = str(refusal)
                continue
            if secret is not None:
                secrets[place] = secret
        return secrets

    def _known_names(
        self, key: Key, manifest: Postgresql | ManifestError | None, config: OperatorConfiguration, named: NamedObjects
    ) -> Mapping[str, tuple[str, ...]]:
        """Names of possible children, for kinds that cannot be listed; none without a manifest that can be read."""
        if not isinstance(manifest, Postgresql):
            return {}
        context = Context(postgresql=manifest, config=config, infrastructure_roles=named.infrastructure_roles)
        names = known_names(context)
        if "Secret" not in self.caches.refusals(key.namespace):
            return names
        return {**names, "Secret": (*names["Secret"], *previous_names(self.caches, key, context))}


def _has_extensions(manifest: Postgresql | ManifestError | None) -> bool:
    return isinstance(manifest, Postgresql) and bool(manifest.spec.extensions)
