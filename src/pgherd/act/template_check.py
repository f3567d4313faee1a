"""Creates the pod that checks a new pod template."""

from __future__ import annotations

from contextlib import suppress

from pgherd.act.objects import LONGEST_REFUSAL, UNAUTHORIZED
from pgherd.errors import AlreadyExists, Forbidden, Invalid
from pgherd.facts.records.template_check import without_result
from pgherd.kube.client import Kube
from pgherd.kube.resources import PODS, POSTGRESQLS
from pgherd.plan.check_steps import CheckTemplate
from pgjobs.keys import CHECK_RESULT


async def check_template(kube: Kube, step: CheckTemplate) -> None:
    """Create the first pod that is accepted. An API server or a policy may refuse image volumes.

    Missing permissions, a quota or a policy may refuse all. That is recorded, or raised if the check is strict.
    """
    for manifest in step.pods:
        try:
            with suppress(AlreadyExists):
                await kube.create(PODS, manifest)
            return
        except (Forbidden, Invalid) as refusal:
            if manifest is not step.pods[-1]:
                continue
            if not step.digest or refusal.code == UNAUTHORIZED:
                raise
            reason = f"its pod was refused: {str(refusal)[:LONGEST_REFUSAL]}"
            record = without_result(step.digest, reason, is_needed=step.is_needed)
            patch = {"metadata": {"annotations": {CHECK_RESULT: record.text}}}
            await kube.patch(POSTGRESQLS.at(step.namespace, step.cluster), patch)
