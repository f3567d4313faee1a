"""Turns an observation into a plan, for both the operator and ``pgherd plan``."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from typing import Any

from pgherd.act.clients import PoolerPods, Target
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.checks import check_postgresql, name_faults
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.advice.advice import advice
from pgherd.desired.advice.field_warning import FieldWarning
from pgherd.desired.context import Context, Credential
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.declared import declared_objects
from pgherd.desired.names import ServiceRole, pooler_name
from pgherd.desired.patroni.current_rules import current_rules, own_rules
from pgherd.desired.patroni.unusable_parameters import unusable_parameters
from pgherd.desired.patroni.unusable_rules import asks_for_cleartext
from pgherd.desired.pods.tls import certificates
from pgherd.desired.poolers.settings import pooler_user
from pgherd.desired.replicas import replica_count
from pgherd.desired.template_check import own_libraries
from pgherd.errors import Fault, ManifestError, Misnamed
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.deletion_protection import is_protected
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.postgresql import read_status
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.reports.member_settings import reloads_rules
from pgherd.facts.secret import Secret
from pgherd.facts.trials import TrialResults
from pgherd.http_library import aiohttp
from pgherd.lanes import computed
from pgherd.observe.databases import Databases
from pgherd.observe.extension_uses import used_extensions
from pgherd.observe.needs import observe_needs
from pgherd.observe.replication import observe_replication
from pgherd.observe.source import observe_pair
from pgherd.patroni.login import api_password
from pgherd.plan.children.network_policy import open_port_warnings
from pgherd.plan.children.service_account import account_role_warnings
from pgherd.plan.cluster import Cluster
from pgherd.plan.context import requested_context
from pgherd.plan.databases.creation_warnings import creation_warnings
from pgherd.plan.databases.helper_warnings import helper_warnings
from pgherd.plan.deletion.kept_objects import plan_kept_objects
from pgherd.plan.deletion.only_copy import label_protected_claims
from pgherd.plan.deletion.tear_down import FINALIZER, plan_deletion
from pgherd.plan.effective.checks import effective_context
from pgherd.plan.effective.extensions import removed_extensions
from pgherd.plan.effective.parameters import with_removed_limits
from pgherd.plan.members.template_check import asks_for_needs
from pgherd.plan.operations.mixed_versions import earlier_image_warnings
from pgherd.plan.pair.observation import is_demoted, must_ask, source_address
from pgherd.plan.permissions import without_rights
from pgherd.plan.plan import Plan, Section
from pgherd.plan.planner import plan_cluster
from pgherd.plan.poolers.warnings import pooler_warnings
from pgherd.plan.secrets import credentials
from pgherd.plan.secrets.previous_secrets import previous_secrets
from pgherd.plan.secrets.secret_logins import without_foreign_logins
from pgherd.plan.status.derive import StatusFacts
from pgherd.plan.status.only_copy import policy_warnings
from pgherd.plan.status.recovery_reports import namesake_warnings
from pgherd.plan.steps import Wait
from pgherd.plan.tenants.warnings import tenant_warnings
from pgherd.plan.volumes.class_warnings import storage_class_warnings
from pgherd.plan.warnings.images import ignored_settings, image_warnings
from pgherd.plan.warnings.load_balancers import load_balancer_warnings
from pgherd.postgres.connection import Address
from pgherd.postgres.passwords import draw_password

Trial = Callable[[datetime, Observed, Context, Address | None], Awaitable[TrialResults]]
"""Asks a running server about the parameters and access rules that the manifest changes."""


@dataclass(frozen=True)
class PlannedPass:
    """A plan and its inputs.

    ``context`` is None if the manifest is invalid or the cluster is being deleted. During deletion, ``superuser``
    provides the password for Patroni.
    """

    observed: Observed
    plan: Plan
    context: Context | None = field(default=None, repr=False)
    superuser: Credential | None = None

    @property
    def desired_members(self) -> int | None:
        """The desired number of members, or None if unknown."""
        return replica_count(self.context) if self.context else None

    @cached_property
    def advice(self) -> Sequence[FieldWarning]:
        """Warnings about the manifest and the objects that the configuration refers to."""
        if self.context is None:
            return ()
        complaints = [FieldWarning("InfrastructureRole", fault) for fault in self.observed.named.complaints]
        complaints += [
            FieldWarning("TeamsApi", Fault("Teams API", trouble)) for trouble in self.observed.teams.troubles
        ]
        if missing := self.context.verdicts.against_new_pods:
            complaints.append(FieldWarning("ObjectMissing", missing))
        if isinstance(self.observed.named.certificate, Fault):
            complaints.append(FieldWarning("CertificateNotVerified", self.observed.named.certificate))
        complaints += image_warnings(self.observed, self.context)
        complaints += earlier_image_warnings(self.observed, self.context)
        complaints += namesake_warnings(self.observed)
        complaints += policy_warnings(self.observed)
        complaints += account_role_warnings(self.observed, self.context)
        complaints += load_balancer_warnings(self.observed)
        complaints += storage_class_warnings(self.observed)
        complaints += helper_warnings(self.observed, self.context)
        complaints += tenant_warnings(self.observed, self.context)
        complaints += creation_warnings(self.observed, self.context)
        complaints += ignored_settings(self.observed, self.context)
        complaints += open_port_warnings(self.observed, self.context)
        complaints += pooler_warnings(self.observed, self.context)
        return (*advice(self.context), *complaints)

    @property
    def unsettled(self) -> bool:
        """True if a member is unhealthy or silent, a pooler is cut off, or the catalogs were unreadable."""
        observed = self.observed
        if is_deleting(observed):
            return False
        catalogs = observed.catalogs
        unread = not catalogs.is_whole if isinstance(catalogs, Catalogs) else catalogs is not NOT_ASKED
        is_silent = any(one.silent_for is not None for one in observed.instances)
        is_unhealthy = any(not one.is_healthy or one.is_rejoining for one in observed.instances)
        return unread or is_silent or is_unhealthy or any(gate.unreachable_for for gate in observed.primary_gates)

    @property
    def database(self) -> Address | None:
        """Return the address at which a superuser can write, if a leader is known."""
        return superuser_address(self.observed, self.context) if self.context else None

    @property
    def source_logins(self) -> tuple[Address, ...]:
        """The logins at the source, in the order in which they are tried."""
        return _source_logins(self.observed, self.context, self.database) if self.context and self.database else ()

    @property
    def target(self) -> Target:
        """Connection details for running the steps."""
        return Target(self.database, self._poolers, self._patroni, self.observed if self.context else None)

    @property
    def _patroni(self) -> tuple[Secret, ...]:
        """The Patroni API passwords. During a superuser password rotation, pods may have either of two."""
        credential = self.superuser
        if self.context is not None:
            credential = self.context.credentials.get(self.context.config.users.super_username)
        logins = (credential, credential.next_login) if credential is not None else ()
        return tuple(api_password(login.password) for login in logins if login is not None)

    @property
    def _poolers(self) -> PoolerPods | None:
        """The poolers' password, and the pods that are paused while the primary changes."""
        if self.context is None or (credential := self.context.credentials.get(pooler_user(self.context))) is None:
            return None
        name = pooler_name(self.context, ServiceRole.MASTER)
        gates = tuple(gate for gate in self.observed.pooler_gates if gate.pooler == name)
        return PoolerPods(self.observed.key, gates, credential.password)

    def account(self, failures: Sequence[str]) -> StatusFacts:
        """Collect the facts from which the status is derived."""
        resource = self.observed.resource
        previous: Mapping[str, Any] = read_status(resource) if resource is not None else {}
        return StatusFacts(
            self.observed,
            self.plan,
            self.desired_members,
            failures,
            previous,
            self.advice,
            self.context,
        )


def is_deleting(observed: Observed) -> bool:
    """True if the cluster is deleted or waits for a finalizer. Nothing is created for it then."""
    resource = observed.resource
    return resource is None or resource.metadata.deleting


async def plan_pass(
    observed: Observed, config: OperatorConfiguration, databases: Databases, now: datetime, trial: Trial | None = None
) -> PlannedPass:
    """Plan for a cluster that is not being deleted. Reads the catalogs if roles or databases may differ."""
    manifest = observed.manifest
    if not isinstance(manifest, Postgresql):
        return _with_invalid_manifest(observed, config)
    if (blind := without_rights(observed)) is not None:
        return PlannedPass(observed, blind)
    try:
        await computed(require_usable, manifest, config, created=observed.is_created)
        requested = await computed(requested_context, observed, manifest, config, draw_password)
        observed = await _with_evidence(observed, requested, trial, now, has_access=databases.access)
        context = await computed(effective_context, observed, requested)
    except ManifestError as fault:
        return _with_invalid_manifest(replace(observed, manifest=fault), config)
    addresses = superuser_addresses(observed, context)
    if databases.access and asks_for_needs(observed, context):
        observed = replace(observed, needs=await observe_needs(addresses))
    catalogs = await databases.observe(observed, context, addresses)
    observed = await _with_source(replace(observed, catalogs=catalogs), context, addresses)
    context = await computed(without_foreign_logins, observed, context)
    replication = await observe_replication(observed, context, superuser_address(observed, context))
    observed = replace(observed, replication=replication, creations=databases.creations(observed.key))
    observed = replace(observed, last_catalogs=databases.last_catalogs(observed.key))
    return PlannedPass(observed, await computed(_plan, Cluster(observed, config, context, now)), context)


def _with_invalid_manifest(observed: Observed, config: OperatorConfiguration) -> PlannedPass:
    """Change nothing, except that ``spec.deletionProtection`` takes effect."""
    is_set = is_protected(observed.resource)
    steps = tuple(plan_kept_objects(observed, config) if is_set else label_protected_claims(observed))
    return PlannedPass(observed, Plan(observed.key, (Section("kept objects", steps),) if steps else ()))


async def _with_evidence(
    observed: Observed, requested: Context, trial: Trial | None, now: datetime, *, has_access: bool
) -> Observed:
    """Ask the servers what the checks need to know about an edit. Without an edit, no server is asked."""
    if trial is not None:
        superuser = superuser_address(observed, requested) if has_access else None
        results = await trial(now, observed, with_removed_limits(observed, requested), superuser)
        observed = replace(observed, trials=results)
    if has_access and (removed := removed_extensions(observed, requested.postgresql)):
        # A parameter that is held back may still load one of their libraries.
        libraries = own_libraries(await computed(effective_context, observed, requested))
        declared = declared_objects(requested, observed.resource)
        used = await used_extensions(removed, superuser_addresses(observed, requested), libraries, declared)
        observed = replace(observed, used_extensions=used)
    return observed


def _plan(cluster: Cluster) -> Plan:
    plan = plan_cluster(cluster)
    _ = plan.effects, plan.wait, plan.read_again  # cached here, outside the event loop
    return plan


async def _with_source(observed: Observed, context: Context, addresses: Sequence[Address]) -> Observed:
    """Ask the source and the members, while the right to write may move. The source has the same roles."""
    if not addresses or not must_ask(observed, context):
        return observed
    logins = _source_logins(observed, context, addresses[0])
    source, servers = await observe_pair(observed, addresses[0], logins, with_replicas=is_demoted(observed))
    return replace(observed, source=source, servers=servers)


def _source_logins(observed: Observed, context: Context, superuser: Address) -> tuple[Address, ...]:
    """Return the superuser's login, and that of the replication role, which the source must accept anyway."""
    place = source_address(observed, context)
    if place is None:
        return ()
    host = observed.source_cluster.address or place.host
    first = replace(superuser, host=host, port=place.port, identity=None, sslmode="prefer", replication="database")
    # A previous source's address may belong to a stranger by now.
    first = replace(first, allows_cleartext=superuser.allows_cleartext and not place.is_previous)
    role = context.credentials.get(context.config.users.replication_username)
    if role is None or not role.stored:
        return (first,)
    # The standby itself gives this password to its source, in any way that the source asks for.
    second = replace(first, user=role.username, password=role.password, replication="true")
    return first, replace(second, allows_cleartext=not place.is_previous)


def require_usable(manifest: Postgresql, config: OperatorConfiguration, *, created: bool) -> None:
    """Refuse what no schema can check (spec api 2.2, 2.7); then nothing is touched, and running pods go on.

    Raises Misnamed for a cluster that is not managed, ManifestError for one that cannot be built as written.
    """
    subject = f"postgresql {manifest.key}"
    if faults := name_faults(manifest, config):
        raise Misnamed(subject, faults)
    if faults := check_postgresql(manifest, config, created=created):
        raise ManifestError(subject, faults)
    if not created and (unusable := unusable_parameters(Context(postgresql=manifest, config=config))):
        raise ManifestError(subject, [one.fault for one in unusable])


def plan_tear_down(
    observed: Observed, config: OperatorConfiguration, now: datetime, *, gone: bool = False
) -> PlannedPass:
    """Plan the teardown of a deleted cluster.

    A resource without our finalizer is left alone until it is ``gone``. Either the teardown is complete, or foreground
    deletion or another finalizer comes first.
    """
    resource = observed.resource
    if not gone and resource is not None and FINALIZER not in resource.metadata.finalizers:
        return PlannedPass(observed, Plan(observed.key))
    plan = (
        without_rights(observed) or _keep_objects(observed, config) or plan_deletion(observed, config, now, gone=gone)
    )
    return PlannedPass(observed, plan, superuser=_superuser(observed, config))


def _keep_objects(observed: Observed, config: OperatorConfiguration) -> Plan | None:
    """Return the plan that must succeed before the finalizer goes, if kept objects still have an owner."""
    steps = tuple(plan_kept_objects(observed, config))
    if not steps:
        return None
    then = Wait(reason="the deletion continues once the kept objects have no owner", seconds=1.0)
    return Plan(observed.key, (Section("deletion", (*steps, then)),))


def _superuser(observed: Observed, config: OperatorConfiguration) -> Credential | None:
    """The superuser's login, as long as a Secret has it."""
    if not isinstance(observed.manifest, Postgresql):
        return None
    secrets = role_secrets(Context(postgresql=observed.manifest, config=config))
    secret = next(secret for secret in secrets if secret.role == config.users.super_username)
    previous = previous_secrets(observed, secrets)
    found = credentials.credential(observed, secret, lambda: Secret(""), previous)
    return found if isinstance(found, Credential) and found.password else None


def superuser_address(observed: Observed, context: Context) -> Address | None:
    """Return the login whose password the database is known to have, or else the Secret's current one."""
    addresses = superuser_addresses(observed, context)
    catalogs = observed.catalogs
    if len(addresses) > 1 and isinstance(catalogs, Catalogs):
        present = catalogs.roles.get(addresses[-1].user)
        if present is not None and present.password_fits:
            return addresses[-1]
    return addresses[0] if addresses else None


def superuser_addresses(observed: Observed, context: Context) -> tuple[Address, ...]:
    """Return logins at the leader's IP, because Services may be unreachable or lag behind a failover.

    There are none until the password is stored in a Secret, and two during a rotation.
    """
    leader = observed.leader
    credential = context.credentials.get(context.config.users.super_username)
    if leader is None or not leader.address or credential is None or not credential.stored:
        return ()
    logins = [(credential.username, credential.password)]
    if credential.next_login is not None:
        logins.append((credential.next_login.username, credential.next_login.password))
    identity = _identity(observed, context, leader.name)
    # During a change of the rules, the leader may have the old or the new ones.
    pod = observed.child("Pod", leader.name)
    started_with = (own_rules(one.configuration) for one in pod.spec.containers) if isinstance(pod, Pod) else ()
    rules = [context.access_rules, current_rules(observed), *(() if reloads_rules(leader) else started_with)]
    return tuple(
        Address(
            host=leader.address,
            user=user,
            password=password,
            identity=identity,
            allows_cleartext=any(asks_for_cleartext(lines, user) for lines in rules),
        )
        for user, password in logins
    )


def _identity(observed: Observed, context: Context, leader: str) -> ServerIdentity | None:
    """Return the leader's expected TLS identity, or None while its certificate is self-signed."""
    pod, named = observed.child("Pod", leader), observed.named.certificate
    used = certificates(context)
    if used is None or not isinstance(pod, Pod) or not all(map(pod.mounts, used.secrets.values())):
        return None
    return named if isinstance(named, ServerIdentity) else None


def session() -> aiohttp.ClientSession:
    """The HTTP session for Patroni: no proxies, no cookies, connections are not kept for long."""
    return aiohttp.ClientSession(
        trust_env=False,
        cookie_jar=aiohttp.DummyCookieJar(),
        connector=aiohttp.TCPConnector(limit=0, limit_per_host=4, keepalive_timeout=20),
    )
