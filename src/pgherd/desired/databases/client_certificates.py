"""The roles of ``spec.clientCertificates``, and their Secrets. The cluster's CA signs the certificates."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import quote

from pgherd.desired.context import Context
from pgherd.desired.databases.connection_keys import PORT, default_database
from pgherd.desired.databases.secrets import RoleOrigin, RoleSecret, encoded, role_secrets
from pgherd.desired.databases.uri_variants import CERTIFICATES, VERIFIED
from pgherd.desired.manifest import Manifest
from pgherd.desired.names import ServiceRole, client_certificate_secret, service_name
from pgherd.desired.per_context import per_context
from pgherd.desired.server_certificate import makes_certificate, tls_secret
from pgherd.errors import Fault
from pgherd.facts.certificates import CHAIN, KEY, KEY_FOR_JDBC
from pgherd.fields.paths import path_of
from pgjobs.keys import CLIENT_CERTIFICATE


@dataclass(frozen=True)
class DesiredCertificate:
    """``secret`` is the role's Secret with its password."""

    secret: RoleSecret
    is_required: bool


@dataclass(frozen=True)
class DesiredCertificates:
    """The valid entries, and the errors of skipped ones."""

    certificates: tuple[DesiredCertificate, ...] = ()
    faults: tuple[Fault, ...] = ()


@per_context
def client_certificates(ctx: Context) -> DesiredCertificates:
    section = ctx.postgresql.spec.client_certificates
    if not section:
        return DesiredCertificates()
    if not makes_certificate(ctx.postgresql, ctx.config):
        fix = "set enableServerCertificate, without spec.tls"
        return DesiredCertificates(faults=(Fault("spec.clientCertificates", "is skipped: the cluster has no CA", fix),))
    # Members, poolers and the operator log in with passwords.
    secrets = {one.role: one for one in role_secrets(ctx) if one.origin in (RoleOrigin.MANIFEST, RoleOrigin.PREPARED)}
    problem, fix = "is skipped: it is no role of an application", "name a role of spec.users or spec.preparedDatabases"
    known, unknown = sorted(section.keys() & secrets.keys()), sorted(section.keys() - secrets.keys())
    return DesiredCertificates(
        tuple(DesiredCertificate(secrets[role], section[role].required is not False) for role in known),
        tuple(Fault(path_of(("spec", "clientCertificates", role)), problem, fix) for role in unknown),
    )


def certificate_roles(ctx: Context) -> list[str]:
    """Return the roles that must not log in with a password."""
    return [one.secret.role for one in client_certificates(ctx).certificates if one.is_required]


def desired_client_secret(ctx: Context, secret: RoleSecret) -> Manifest:
    """Return the Secret with its connection strings. The certificate and its key are added when they are issued."""
    manifest = tls_secret(ctx, client_certificate_secret(ctx.name, secret.role), {CLIENT_CERTIFICATE: "true"})
    host = f"{service_name(ctx, ServiceRole.MASTER)}.{ctx.namespace}.svc:{PORT}"
    database, user = (quote(text, safe="") for text in (default_database(ctx, secret), secret.role))
    files = f"{VERIFIED}&sslcert={CERTIFICATES}/{CHAIN}&sslkey={CERTIFICATES}"
    data = {
        "uri": f"postgresql://{user}@{host}/{database}?{files}/{KEY}",
        "jdbc-uri": f"jdbc:postgresql://{host}/{database}?user={user}&{files}/{KEY_FOR_JDBC}",
    }
    return {**manifest, "data": {key: encoded(value) for key, value in data.items()}}
