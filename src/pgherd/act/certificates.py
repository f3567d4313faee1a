"""Executes the step that issues the certificate of a cluster or a role."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

from pgherd.certificates import AUTHORITY, CLIENT, Pair, make_pair, server_extensions
from pgherd.desired.databases.secrets import encoded, encoded_secret
from pgherd.errors import AlreadyExists, Conflict
from pgherd.facts.certificates import AUTHORITIES, CHAIN, KEY, KEY_FOR_JDBC
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.secret import Secret
from pgherd.kube.client import Kube
from pgherd.kube.resources import SECRETS, Ref
from pgherd.plan.children.server_certificate import RENEWED, VALID, MakeCertificate
from pgherd.plan.steps import Manifest
from pgjobs.keys import CERTIFICATE_HOSTS, RENEW_AFTER
from pgjobs.values import format_time

AUTHORITY_VALID = timedelta(days=3650)


async def make_certificate(kube: Kube, step: MakeCertificate) -> None:
    """Issue and store it. Raises LocalError if ``openssl`` fails, and Conflict if a Secret has another owner."""
    authority = await _authority(kube, step.authority)
    more: dict[str, Any] = {AUTHORITIES: encoded(authority.certificate)}
    if step.role:
        pair = await make_pair(step.role, CLIENT, VALID, authority)
        # PEM is base64 of the DER form, which is what a Secret's data needs.
        more[KEY_FOR_JDBC] = Secret("".join(pair.key.reveal().splitlines()[1:-1]))
    else:
        pair = await make_pair(step.hosts[0], server_extensions(step.hosts), VALID, authority)
    due = format_time(datetime.now(UTC) + RENEWED)
    marks = {RENEW_AFTER: due, CERTIFICATE_HOSTS: ",".join(step.hosts)}
    manifest = _with(step.secret, pair, more)
    manifest["metadata"]["annotations"] = {**manifest["metadata"].get("annotations", {}), **marks}
    try:
        await kube.apply(SECRETS, manifest, absent=not step.exists)
    except Conflict:
        raise _foreign_secret(SECRETS.of(manifest)) from None


async def _authority(kube: Kube, manifest: Manifest) -> Pair:
    """Read or create the CA. It is never replaced, because clients trust it."""
    ref = SECRETS.of(manifest)
    if (known := await kube.find(ref)) is None:
        made = await make_pair(f"authority of {ref.namespace}/{ref.name}", AUTHORITY, AUTHORITY_VALID)
        try:
            await kube.create(SECRETS, _with(manifest, made, {}))
        except AlreadyExists:
            known = await kube.get(ref)
        else:
            return made
    chain, key = known.data.get(CHAIN), known.data.get(KEY)
    if not (chain and key):
        raise _foreign_secret(ref)
    return Pair(chain.reveal(), key)


def _foreign_secret(ref: Ref[SecretObject]) -> Conflict:
    return Conflict(
        f"{ref} exists and is not a certificate issued by pgherd; delete it, or set your own in spec.tls",
        code=409,
        reason="ForeignObject",
    )


def _with(manifest: Manifest, pair: Pair, more: dict[str, Any]) -> Manifest:
    data = {**manifest.get("data", {}), CHAIN: encoded(pair.certificate), KEY: encoded_secret(pair.key), **more}
    return {**manifest, "metadata": dict(manifest["metadata"]), "data": data}
