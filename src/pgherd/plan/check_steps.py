"""The steps that check a new pod template in a separate pod."""

from __future__ import annotations

from dataclasses import dataclass, field

from pgherd.plan.steps import Delete, Manifest, Step


@dataclass(frozen=True, kw_only=True)
class CheckTemplate(Step):
    """Create the first of ``pods`` that the API server accepts.

    If it refuses all, that is recorded for the change ``digest``, which then goes ahead unless the result
    ``is_needed``. Without ``digest`` the step fails instead.
    """

    cluster: str
    namespace: str
    pods: tuple[Manifest, ...] = field(repr=False)
    digest: str = ""
    is_needed: bool = False

    @property
    def subject(self) -> str:
        return f"postgresql/{self.cluster}"

    def describe(self) -> str:
        return "check the new pod template in a separate pod"


@dataclass(frozen=True, kw_only=True)
class DeleteCheck(Delete):
    """Delete a check pod whose result is no longer needed."""

    kind: str = "Pod"

    def describe(self) -> str:
        return "delete the pod that checked the pod template"
