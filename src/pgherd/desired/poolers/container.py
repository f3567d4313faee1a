"""The PgBouncer container, in its own pod or as a sidecar (spec objects 9.3).

A sidecar also connects through the Service, so its clients reach the current primary after a switchover.

With ``spec.connectionPooler.sidecar``, the Service selects the sidecars only while all members have one. The
container is added before the Service switches to it, and removed after the Service switches away
(:mod:`pgherd.plan.poolers.deployments`). Clients may connect through any member, and a failed member drops only the
sessions that go through it.
"""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.desired.context import Context
from pgherd.desired.labels import Labels
from pgherd.desired.manifest import Manifest, present
from pgherd.desired.names import ServiceRole, pooler_auth_secret, secret_name, service_name
from pgherd.desired.pods.containers import container_ports
from pgherd.desired.pods.environment import Environment, overriding, secret_variable, variable
from pgherd.desired.pods.resources import ResourceDefaults, container_resources, requested_by
from pgherd.desired.pods.security import image_user, pooler_container_security
from pgherd.desired.pods.tls import certificates
from pgherd.desired.poolers.settings import (
    pool_mode,
    pooler_section,
    pooler_user,
    refuses_startup_options,
    sidecar_poolers,
)
from pgherd.desired.poolers.sizes import pod_sizes
from pgherd.desired.poolers.user_list import VERSION_VARIABLE, desired_version
from pgherd.desired.server_certificate import makes_certificate
from pgherd.facts.databases.user_lists import FILE
from pgherd.facts.poolers import GATE_BESIDE_PATRONI, SIDECAR
from pgjobs.keys import SIDECAR_POOLER

USER, GROUP = 100, 101
"""User and group IDs of the image."""

EXTRA = "CONNECTION_POOLER_EXTRA_"
"""Prefix of the variables that become settings of PgBouncer."""


@dataclass(frozen=True)
class PoolerPlacement:
    """Where PgBouncer runs: the name of its container, the port for clients, and that of its gate.

    ``gate`` is 0 in a pod of its own: there it has the port of the image.
    """

    container: str
    port: int
    gate: int = 0


OWN_POD = PoolerPlacement(SIDECAR, 5432)
_AT_ONCE = {"periodSeconds": 1}
"""Probed every second, because a database pod is not ready until its PgBouncer listens."""


def pooler_container(ctx: Context, role: ServiceRole, place: PoolerPlacement) -> Manifest:
    """The container.

    :raises pgherd.errors.ManifestError: a quantity cannot be read.
    """
    section = pooler_section(ctx)
    tls = certificates(ctx)
    user_list = {
        "name": pooler_auth_secret(ctx, role),
        "mountPath": "/etc/pgbouncer/userlist.txt",
        "subPath": FILE,
        "readOnly": True,
    }
    parameters = [variable(EXTRA + name.upper(), value) for name, value in sorted(_parameters(ctx).items())]
    user = {} if place is OWN_POD else image_user(ctx, USER, GROUP)
    requested = requested_by(section.resources, "spec.connectionPooler.resources")
    return present(
        {
            "name": place.container,
            "image": section.docker_image or ctx.config.connection_pooler.connection_pooler_image,
            "imagePullPolicy": "IfNotPresent",
            "ports": container_ports(place.port),
            "readinessProbe": {"tcpSocket": {"port": place.port}, **({} if place is OWN_POD else _AT_ONCE)},
            "env": overriding(_environment(ctx, role, place), parameters),
            # PgBouncer decides which parameters are valid. This puts its reason into the status.
            "terminationMessagePolicy": "FallbackToLogsOnError" if parameters else None,
            "resources": container_resources(ctx, requested, _defaults(ctx)),
            "volumeMounts": [user_list, *(tls.mounts if tls else ())],
            "securityContext": {**pooler_container_security(ctx), **user},
        }
    )


def _environment(ctx: Context, role: ServiceRole, place: PoolerPlacement) -> Environment:
    section, config = pooler_section(ctx), ctx.config.connection_pooler
    secret = secret_name(ctx, pooler_user(ctx))
    environment = [
        variable("PGHOST", service_name(ctx, role)),
        variable("PGPORT", "5432"),
        secret_variable("PGUSER", secret, "username"),
        variable("PGSCHEMA", section.schema_ or config.connection_pooler_schema),
        secret_variable("PGPASSWORD", secret, "password"),
        variable("CONNECTION_POOLER_PORT", str(place.port)),
        variable("CONNECTION_POOLER_MODE", pool_mode(ctx)),
        *(variable(name, value) for name, value in pod_sizes(ctx).variables.items()),
    ]
    if role is ServiceRole.REPLICA and ctx.postgresql.spec.max_replica_lag is not None:
        # Kubernetes keeps the connections to a pod that left the Service, so PgBouncer has to renew them.
        environment.append(variable(f"{EXTRA}SERVER_LIFETIME", "15"))
    if refuses_startup_options(ctx):
        # Only then, because a new variable replaces the pods. Earlier releases of the image understand this one too.
        environment.append(variable(f"{EXTRA}IGNORE_STARTUP_PARAMETERS", "extra_float_digits"))
    if place.gate:
        environment += _sidecar_environment(ctx, role, place)
    elif ctx.infrastructure_roles:
        environment.append(variable("INFRASTRUCTURE_ROLES", ",".join(sorted(ctx.infrastructure_roles))))
    tls = certificates(ctx)
    if tls:
        environment.append(variable("CONNECTION_POOLER_CLIENT_TLS_CRT", tls.certificate))
        environment.append(variable("CONNECTION_POOLER_CLIENT_TLS_KEY", tls.key))
        if tls.authority:
            environment.append(variable("CONNECTION_POOLER_CLIENT_CA_FILE", tls.authority))
        if makes_certificate(ctx.postgresql, ctx.config):
            environment.append(variable("CONNECTION_POOLER_SERVER_CA_FILE", tls.authority))
    return environment


def _parameters(ctx: Context) -> dict[str, str]:
    """The user's startup parameters add to those that ``startupOptions`` ignores, which other clients rely on."""
    parameters, name = dict(pooler_section(ctx).parameters or {}), "ignore_startup_parameters"
    if name in parameters:
        own = ["extra_float_digits", *([] if refuses_startup_options(ctx) else ["options"])]
        parameters[name] = ",".join(dict.fromkeys([*own, *parameters[name].replace(",", " ").split()]))
    return parameters


def _sidecar_environment(ctx: Context, role: ServiceRole, place: PoolerPlacement) -> Environment:
    """Return the sidecar's variables. Changing them recreates the database pods.

    Infrastructure roles, which only read statistics, are therefore omitted. Changes of logins are included, because
    PgBouncer reads them at startup. The sidecar does not wait for the database, because the Service selects a pod only
    when all its containers are ready.
    """
    credential = ctx.credentials.get(pooler_user(ctx))
    rotated = credential.rotated if credential is not None else ""
    ports = [variable("CONNECTION_POOLER_GATE_PORT", str(place.gate)), variable("CONNECTION_POOLER_PATIENCE", "0")]
    logins = {"PGHERD_LOGIN_ROTATED": rotated, VERSION_VARIABLE: desired_version(ctx, role).text}
    return [*ports, *(variable(name, value) for name, value in logins.items() if value)]


def _defaults(ctx: Context) -> ResourceDefaults:
    config = ctx.config.connection_pooler
    return ResourceDefaults(
        cpu_request=config.connection_pooler_default_cpu_request,
        memory_request=config.connection_pooler_default_memory_request,
        cpu_limit=config.connection_pooler_default_cpu_limit,
        memory_limit=config.connection_pooler_default_memory_limit,
    )


PLACES = {
    ServiceRole.MASTER: PoolerPlacement(SIDECAR, 6432, GATE_BESIDE_PATRONI),
    ServiceRole.REPLICA: PoolerPlacement(f"{SIDECAR}-repl", 6433, GATE_BESIDE_PATRONI + 1),
}
"""PostgreSQL and Patroni have 5432 and 8008 in these pods."""


def pooler_sidecars(ctx: Context) -> list[Manifest]:
    """The containers.

    :raises pgherd.errors.ManifestError: a quantity cannot be read.
    """
    return [pooler_container(ctx, role, PLACES[role]) for role in sidecar_poolers(ctx)]


def user_list_volumes(ctx: Context) -> list[Manifest]:
    """Return the volumes with the sidecars' user lists."""
    names = [pooler_auth_secret(ctx, role) for role in sidecar_poolers(ctx)]
    return [{"name": name, "secret": {"secretName": name}} for name in names]


def sidecar_label(ctx: Context) -> Labels:
    """Return the label by which pooler Services select database pods with a sidecar."""
    return {SIDECAR_POOLER: "sidecar"} if sidecar_poolers(ctx) else {}
