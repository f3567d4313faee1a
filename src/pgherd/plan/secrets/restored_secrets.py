"""Points the Secrets of a namespace that was restored under another name to the restored cluster.

They name the original's Services, and have valid passwords. A backup tool restores the applications long before the
``postgresql`` resource, so this needs no manifest.

Invariant: a Secret is changed only beside a copy of a member's pod or of Patroni's state. Users also copy Secrets to
other namespaces on purpose, and those must keep their address.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from pgherd.desired.databases.secrets import encoded_secret
from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.view import View
from pgherd.facts.secret import Secret
from pgherd.plan.steps import PatchObject
from pgjobs.admission import copied_from


def original_namespace(cluster: Key, children: Iterable[View]) -> str:
    """Return the other namespace that one of these objects was copied from; empty if there is none."""
    origins = (copied_from(one.metadata.annotations, one.metadata.uid) for one in children)
    return next((origin for origin in origins if origin not in ("", cluster.namespace)), "")


def plan_restored_secrets(cluster: Key, original: str, secrets: Iterable[SecretObject]) -> Iterator[PatchObject]:
    """Replace the namespace ``original`` in each address of the cluster's Services."""
    address = re.compile(rf"(?<![\w.-])({re.escape(cluster.name)}(?:-pooler)?(?:-repl)?)\.{re.escape(original)}\.svc\b")
    for secret in secrets:
        if secret.metadata.namespace != cluster.namespace or secret.immutable:
            continue
        changes = {
            key: encoded_secret(Secret(address.sub(rf"\1.{cluster.namespace}.svc", value.reveal())))
            for key, value in secret.data.items()
            if address.search(value.reveal())
        }
        if changes:
            yield PatchObject(
                reason=f"it was restored from a backup of namespace {original}, and leads to the cluster there",
                kind="Secret",
                namespace=cluster.namespace,
                name=secret.metadata.name,
                patch={"data": changes},
                what="update the connection keys",
                resource_version=secret.metadata.resource_version,
            )
