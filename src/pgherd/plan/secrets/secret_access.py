"""Decides which credential Secrets a cluster may use.

Invariant: a Secret of another cluster is neither read nor written. The conflict is reported on the cluster that lacks
the Secret, and blocks only the role.

Another namespace decides with its consent (:mod:`pgherd.facts.secret_owner`). If it has stated none, its Secrets are
allowed with a warning, as long as no other cluster wants the same names. A copied manifest does want them, including
those that the original will need later: for a new role, or after it was deleted and created again. So a cluster that
once met another one's Secret in a namespace records this on its StatefulSet, and takes no new name there without
consent.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import RoleSecret
from pgherd.errors import Fault
from pgherd.facts.objects.view import View
from pgherd.facts.observed import Observed
from pgherd.facts.secret_owner import CONSENT, SENDERS, Recipient, claimed_by, other_controller
from pgherd.facts.unknown import Unknown
from pgherd.plan.steps import Manifest
from pgjobs.keys import APPLIED, CONTESTED_NAMESPACES, SECRET_CLUSTER, SECRET_ORIGINAL


@dataclass(frozen=True)
class SecretAccess:
    """The access of one cluster to the Secrets that it wants."""

    observed: Observed
    config: OperatorConfiguration
    desired: Sequence[RoleSecret]

    def refusal(self, secret: RoleSecret) -> Fault | None:
        """Return why the cluster may not use the Secret, if so."""
        key = self.observed.key
        if owner := self._other_owner(secret):
            fix = (
                "change secretNamespace or the role's name. If that cluster no longer needs the Secret, set its "
                f"annotation {SECRET_CLUSTER} to {key}"
            )
            return secret_fault(self.observed, secret, f"belongs to {owner}", fix)
        if secret.namespace == key.namespace or not (problem := self._why_consent_is_needed(secret)):
            return None
        fix = f"keep the Secret in namespace {key.namespace}, or {self._how_to_consent(secret.namespace)}"
        return secret_fault(self.observed, secret, f"is not written, because {problem}", fix)

    @cached_property
    def contested(self) -> frozenset[str]:
        """The other namespaces in which this cluster has ever wanted another one's Secret, while it names them."""
        statefulset = self.observed.statefulset
        recorded = (
            statefulset.metadata.annotations.get(CONTESTED_NAMESPACES, "").split(",") if statefulset is not None else []
        )
        return frozenset(
            secret.namespace for secret in self._elsewhere if secret.namespace in recorded or self._other_owner(secret)
        )

    @property
    def controllers(self) -> Mapping[str, str]:
        """Role → the other controller of its Secret."""
        live = {secret.role: self.observed.child("Secret", secret.name, secret.namespace) for secret in self.desired}
        return {role: name for role, view in live.items() if view and (name := controller_of(view, self.observed))}

    def warnings(self) -> Iterator[Fault]:
        """Yield a warning for each namespace whose Secrets are used without its consent."""
        for namespace in sorted({secret.namespace for secret in self._elsewhere if self.refusal(secret) is None}):
            recipient = self.observed.recipients.get(namespace)
            if recipient is not None and not recipient.accepts(self.observed.key):
                problem = f"receives Secrets of this cluster without its consent{_unread(recipient)}"
                fix = f"{self._how_to_consent(namespace)}. The option require_namespace_consent enforces this"
                yield Fault(f"Namespace/{namespace}", problem, fix)

    @cached_property
    def _elsewhere(self) -> tuple[RoleSecret, ...]:
        return tuple(secret for secret in self.desired if secret.namespace != self.observed.key.namespace)

    @cached_property
    def _established(self) -> frozenset[str]:
        """The other namespaces in which this cluster already owns a Secret."""
        ours = (secret for secret in self.observed.secrets.values() if claimed_by(secret) == str(self.observed.key))
        return frozenset(secret.metadata.namespace for secret in ours)

    def _why_consent_is_needed(self, secret: RoleSecret) -> str:
        """Return why a Secret in another namespace, which no other cluster owns, is refused; empty if it is not."""
        key, namespace = self.observed.key, secret.namespace
        recipient = self.observed.recipients.get(namespace, Recipient())
        if recipient.accepts(key):
            return ""
        if isinstance(recipient.senders, str) or self.config.kubernetes.require_namespace_consent:
            return f"namespace {namespace} does not accept Secrets of this cluster{_unread(recipient)}"
        live = self.observed.child("Secret", secret.name, namespace)
        if live is not None and claimed_by(live):
            return ""
        if namespace in self.contested:
            return f"another cluster uses the same names in namespace {namespace}"
        if recipient.has_namesake and namespace not in self._established:
            return f"namespace {namespace} has its own cluster {key.name}"
        return ""

    def _other_owner(self, secret: RoleSecret) -> str:
        """Name the other cluster that owns the Secret, if any."""
        key, live = self.observed.key, self.observed.child("Secret", secret.name, secret.namespace)
        if live is None:
            return ""
        if claimed := claimed_by(live):
            return "" if claimed == str(key) else f"cluster {claimed}"
        if secret.namespace == key.namespace:
            return ""
        label = live.metadata.labels.get(self.config.kubernetes.cluster_name_label, "")
        if APPLIED in live.metadata.annotations and SECRET_ORIGINAL not in live.metadata.annotations:
            # Earlier versions named the cluster only in Secrets outside its namespace.
            return f"cluster {secret.namespace}/{label or key.name}"
        return "" if label in ("", key.name) else f"a cluster {label}"

    def _how_to_consent(self, namespace: str) -> str:
        return f"add {self.observed.key} to the key {SENDERS} of the ConfigMap {namespace}/{CONSENT}"


def controller_of(secret: View, observed: Observed) -> str:
    """Return the other controller of a Secret, if any. Such a Secret is never owned, rotated or deleted."""
    parents = observed.resource.metadata.owner_references if observed.resource is not None else ()
    return other_controller(secret, [(parent.kind, parent.name) for parent in parents])


def with_contested(ctx: Context, statefulset: Manifest) -> Manifest:
    """Annotate the StatefulSet with the contested namespaces."""
    if not ctx.contested_namespaces:
        return statefulset
    metadata = statefulset["metadata"]
    annotations = {**metadata.get("annotations", {}), CONTESTED_NAMESPACES: ",".join(sorted(ctx.contested_namespaces))}
    return {**statefulset, "metadata": {**metadata, "annotations": annotations}}


def secret_fault(observed: Observed, secret: RoleSecret, problem: str, fix: str, key: str = "") -> Fault:
    """Return a fault of a role's Secret, or of one of its keys."""
    place = f"{secret.namespace}/" if secret.namespace != observed.key.namespace else ""
    return Fault(f"Secret/{place}{secret.name}{f' data.{key}' if key else ''}", problem, fix)


def _unread(recipient: Recipient) -> str:
    return f" ({recipient.senders.reason})" if isinstance(recipient.senders, Unknown) else ""
