"""Builds a manifest's objects offline, with a placeholder for every password.

The resource's UID is unknown, so children have no owner. Infrastructure roles are omitted. ConfigMaps and Secrets named
by the configuration are assumed to exist and be empty.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.children import desired_children
from pgherd.desired.context import Context, Credential
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.defaults import with_defaults
from pgherd.desired.manifest import Manifest
from pgherd.desired.pods.service_account import desired_shared
from pgherd.facts.named_objects import InfrastructureRole
from pgherd.facts.secret import Secret

STAND_IN = Secret("not drawn yet")


def offline_context(manifest: Postgresql, config: OperatorConfiguration) -> Context:
    """Return the context of a new cluster."""
    return with_defaults(written_context(manifest, config))


def written_context(
    manifest: Postgresql, config: OperatorConfiguration, roles: Mapping[str, InfrastructureRole] | None = None
) -> Context:
    """Return a context without the defaults of a cluster. ``roles`` are the infrastructure roles, if known."""
    bare = Context(
        postgresql=manifest,
        config=config,
        infrastructure_roles=roles or {},
        event_streams_installed=bool(manifest.spec.streams),
        pod_configmap={},
        pod_secret_keys=(),
        backup_secret_keys=(),
    )
    credentials = {desired.role: Credential(username=desired.role, password=STAND_IN) for desired in role_secrets(bare)}
    return replace(bare, credentials=credentials)


def all_manifests(ctx: Context) -> tuple[Manifest, ...]:
    """The namespace's shared objects, then the children, in creation order. Raises ManifestError."""
    return (*desired_shared(ctx), *desired_children(ctx))


def unseen(config: OperatorConfiguration) -> Iterator[str]:
    """Describe the configured inputs that cannot be read offline."""
    options = config.kubernetes
    named = {
        "variables": (
            ("ConfigMap", "pod_environment_configmap", options.pod_environment_configmap),
            ("Secret", "pod_environment_secret", options.pod_environment_secret),
        ),
        "variables of the backup job": (
            (
                "Secret",
                "logical_backup_cronjob_environment_secret",
                config.logical_backup.logical_backup_cronjob_environment_secret,
            ),
        ),
        "roles": (("Secret", "infrastructure_roles_secret_name", options.infrastructure_roles_secret_name),),
    }
    for content, entries in named.items():
        for kind, option, name in entries:
            if name:
                yield f"{content} of {kind} {name} ({option}) cannot be read offline and are omitted"
    for role in options.infrastructure_roles_secrets:
        yield f"roles of Secret {role.secretname} (infrastructure_roles_secrets) cannot be read offline"
