"""Builds the input of the manifest builders from observed facts.

Passwords for roles without a Secret are generated here, before planning, so that the planner stays pure. An existing
Secret is always authoritative (spec lifecycle 4.4).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context, Credential
from pgherd.desired.databases.secrets import RoleOrigin, RoleSecret, role_secrets
from pgherd.desired.defaults import with_defaults
from pgherd.desired.inheritance import with_inheritance
from pgherd.desired.names import backup_job_names, certificate_secret
from pgherd.desired.patroni.tuned_parameters import with_capacities
from pgherd.desired.store_situation import store_choice
from pgherd.desired.streams.replication import PREFIX
from pgherd.errors import Fault
from pgherd.facts.no_data import never_started
from pgherd.facts.objects.event_streams import FabricEventStream
from pgherd.facts.objects.services import Service
from pgherd.facts.objects.view import fields
from pgherd.facts.observed import Observed
from pgherd.facts.poolers import LABEL
from pgherd.facts.secret import Secret
from pgherd.plan.comparison.declared import declared
from pgherd.plan.comparison.managed_keys import recorded
from pgherd.plan.effective.checks import effective_context
from pgherd.plan.leadership.election import needs_parallel_start
from pgherd.plan.pair.moved_slot import moved_slot
from pgherd.plan.poolers.user_lists import user_lists
from pgherd.plan.secrets.credentials import credential
from pgherd.plan.secrets.previous_secrets import PreviousSecrets, previous_secrets
from pgherd.plan.secrets.secret_access import SecretAccess
from pgherd.plan.secrets.secret_logins import without_foreign_logins
from pgherd.plan.takeover import was_taken_over
from pgjobs.keys import UPGRADE_SCRIPT_REPORT


def build_context(
    observed: Observed,
    manifest: Postgresql,
    config: OperatorConfiguration,
    draw: Callable[[], Secret],
) -> Context:
    """Build the context of one cluster, with the manifest that its members may get."""
    return effective_context(observed, requested_context(observed, manifest, config, draw))


def requested_context(
    observed: Observed, manifest: Postgresql, config: OperatorConfiguration, draw: Callable[[], Secret]
) -> Context:
    """Build the context with the manifest as written. An unusable credential Secret is a problem of its role."""
    named = observed.named
    bare = Context(
        postgresql=manifest,
        config=config,
        infrastructure_roles=named.infrastructure_roles,
        infrastructure_roles_unread=named.roles_unread,
        operator_namespace=named.operator_namespace,
        teams=observed.teams,
        pod_secret_keys=named.pod_secret_keys,
        pod_configmap=named.pod_configmap,
        backup_secret_keys=named.backup_secret_keys,
        pod_version=_pod_version(observed),
        server_version=observed.server_version,
        patroni_version=observed.patroni_version,
        statefulset_exists=observed.is_created,
        taken_over=was_taken_over(observed),
        certificate_needs_no_group=certificate_needs_no_group(observed),
        is_temporary_clone=observed.is_temporary_clone,
        sidecar_services=_sidecar_services(observed),
        event_streams_installed="FabricEventStream" in observed.children,
        stream_names=_stream_names(observed),
        declared=declared(observed.statefulset),
        source_address=observed.source_cluster.address,
        moved_slot=moved_slot(observed),
        clone_secret=observed.source_cluster.clone_secret,
        has_legacy_backup_job=observed.child("CronJob", backup_job_names(manifest.name, config)[-1]) is not None,
        zones=observed.zones,
        accepts_writes=any(one.status is not None and one.status.role == "primary" for one in observed.instances),
        starts_in_parallel=needs_parallel_start(observed),
        stream_slots_left=any(name.startswith(PREFIX) for name in recorded(observed.statefulset).slots),
    )
    bare = with_inheritance(observed, bare)
    bare = replace(bare, store_choice=store_choice(observed, bare))
    bare = with_capacities(observed, with_defaults(bare))
    bare = replace(bare, user_lists=user_lists(observed, bare))
    return without_foreign_logins(observed, _with_credentials(observed, bare, draw))


def certificate_needs_no_group(observed: Observed) -> bool:
    """True if members have started from a template with the issued certificate and no ``fsGroup``.

    Release 0.3.0 wrote such templates. They work if a policy adds the group, or if the pods run in root's.
    """
    if observed.statefulset is None or never_started(observed):
        return False
    pod = fields(observed.statefulset.spec.template).get("spec") or {}
    secrets = {volume.get("secret", {}).get("secretName") for volume in pod.get("volumes") or ()}
    return certificate_secret(observed.key.name) in secrets and "fsGroup" not in (pod.get("securityContext") or {})


def _with_credentials(observed: Observed, bare: Context, draw: Callable[[], Secret]) -> Context:
    desired = role_secrets(bare)
    previous = previous_secrets(observed, desired)
    access = SecretAccess(observed, bare.config, desired)
    credentials = {
        secret.role: access.refusal(secret) or _credential(observed, secret, bare, draw, previous) for secret in desired
    }
    return replace(
        bare,
        contested_namespaces=access.contested,
        secret_controllers=access.controllers,
        missing_consents=tuple(access.warnings()),
        credentials={
            role: credential for role, credential in credentials.items() if isinstance(credential, Credential)
        },
        unusable_secrets={
            role: credential for role, credential in credentials.items() if isinstance(credential, Fault)
        },
    )


def _pod_version(observed: Observed) -> str:
    """Return the value for ``PGVERSION``; empty while the manifest decides, because there is no data.

    After an upgrade with Spilo it must match the data, because new members copy the data with that version's binaries.
    pgherd's image asks the other members instead (``pgherd_instance.supervisor.cluster_version``).
    """
    if never_started(observed):
        return ""
    if any(UPGRADE_SCRIPT_REPORT in instance.annotations for instance in observed.instances):
        return max(observed.pod_version, observed.server_version, key=lambda version: int(version or 0))
    return observed.pod_version


def _credential(
    observed: Observed, role_secret: RoleSecret, bare: Context, draw: Callable[[], Secret], previous: PreviousSecrets
) -> Credential | Fault:
    if role_secret.origin is RoleOrigin.INFRASTRUCTURE:
        return Credential(username=role_secret.role, password=bare.infrastructure_roles[role_secret.role].password)
    return credential(observed, role_secret, draw, previous)


def _sidecar_services(observed: Observed) -> frozenset[str]:
    """Return the pooler Services that select database pods instead of pooler pods."""
    name = observed.key.name
    services = [observed.child("Service", pooler) for pooler in (f"{name}-pooler", f"{name}-pooler-repl")]
    return frozenset(
        service.metadata.name
        for service in services
        if isinstance(service, Service) and service.spec.selector and LABEL not in service.spec.selector
    )


def _stream_names(observed: Observed) -> Mapping[str, str]:
    streams = observed.children.get("FabricEventStream", {})
    return {view.spec.application_id: name for name, view in streams.items() if isinstance(view, FabricEventStream)}
