"""Owner references (spec objects 1.4): the resource's own, copied to every child, and one to the resource itself."""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.desired.manifest import Manifest, present, without_nulls


def owner_references(ctx: Context) -> list[Manifest]:
    """``OWN``. Claims, service accounts, role bindings and objects of other namespaces never get it."""
    if ctx.postgresql.spec.deletion_protection:
        return []
    owners: list[Manifest] = [without_nulls(owner) for owner in ctx.postgresql.metadata.owner_references or ()]
    if ctx.config.kubernetes.enable_owner_references and all(owner.get("uid") != ctx.uid for owner in owners):
        owners.append(controller_reference(ctx))
    return owners


def controller_reference(ctx: Context) -> Manifest:
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "name": ctx.name,
        "uid": ctx.uid,
        "controller": True,
    }


def child_metadata(
    ctx: Context, name: str, *, labels: dict[str, str] | None = None, annotations: dict[str, str] | None = None
) -> Manifest:
    """Return the metadata of an object that is in the resource's namespace and is deleted with it."""
    return present(
        {
            "name": name,
            "namespace": ctx.namespace,
            "labels": labels,
            "annotations": annotations,
            "ownerReferences": owner_references(ctx),
        }
    )


def secret_metadata(ctx: Context, name: str, *, labels: dict[str, str], annotations: dict[str, str]) -> Manifest:
    """Return the metadata of a Secret. One that may outlive the cluster has no owner, or Kubernetes would delete it."""
    metadata = child_metadata(ctx, name, labels=labels, annotations=annotations)
    options = ctx.config.kubernetes
    if not ((options.enable_secrets_deletion and options.deletes_last_copy) or ctx.is_temporary_clone):
        metadata.pop("ownerReferences", None)
    return metadata
