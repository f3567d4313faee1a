"""The IAM role in the annotation of the pods' ServiceAccount (IRSA)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.objects.fingerprint import MANAGER, ZALANDO_MANAGERS
from pgjobs.keys import WRITTEN_ROLE

IRSA_ANNOTATION = "eks.amazonaws.com/role-arn"


@dataclass(frozen=True)
class AccountRole:
    """``arn`` is empty without the annotation. ``is_managed`` is false for one that no operator wrote."""

    arn: str
    is_managed: bool
    uid: str
    resource_version: str

    @staticmethod
    def of(metadata: Mapping[str, Any]) -> AccountRole:
        annotations = metadata.get("annotations") or {}
        arn = annotations.get(IRSA_ANNOTATION, "")
        managers = {
            entry.get("manager")
            for entry in metadata.get("managedFields") or ()
            if f"f:{IRSA_ANNOTATION}" in entry.get("fieldsV1", {}).get("f:metadata", {}).get("f:annotations", {})
        }
        is_ours = bool(managers) and managers <= {MANAGER, *ZALANDO_MANAGERS}
        is_managed = is_ours or arn in ("", annotations.get(WRITTEN_ROLE))
        return AccountRole(arn, is_managed, metadata["uid"], metadata["resourceVersion"])

    def is_outdated(self, config: OperatorConfiguration) -> bool:
        """True if it must follow ``irsa_role_arn``. Without that option, a role in the account's definition stays."""
        desired = config.aws_or_gcp.irsa_role_arn
        is_defined = not desired and IRSA_ANNOTATION in (config.kubernetes.pod_service_account_definition or "")
        return self.is_managed and self.arn != desired and not is_defined
