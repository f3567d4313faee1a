"""Keeps entries that were removed from ``spec.extensions`` while the data may need them.

Invariant: the rest of the manifest still applies, and a held entry changes no pod.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pgherd.api.manifest.extensions import Extension
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.context import Context
from pgherd.errors import Fault
from pgherd.facts.no_data import never_started
from pgherd.facts.objects.pods import troubles
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import FieldVerdict, Outcome, Scope
from pgherd.plan.comparison.extensions import entries_in_effect
from pgherd.plan.previous_data.guard import in_the_way


def removed_extensions(observed: Observed, manifest: Postgresql) -> Sequence[Extension]:
    """Return the entries of the pod template that the manifest lacks. A renamed entry is not removed."""
    written = manifest.spec.extensions or ()
    return [
        entry
        for entry in entries_in_effect(observed)
        if not any(one.name == entry.name or one.image == entry.image for one in written)
    ]


def check_removed_extensions(observed: Observed, ctx: Context) -> Iterator[FieldVerdict]:
    """Keep each entry that is needed at its previous position."""
    for entry in removed_extensions(observed, ctx.postgresql):
        if reason := _why_held(observed, entry):
            position = entries_in_effect(observed).index(entry)
            fault = Fault(f"{entry.name} from spec.extensions", reason)
            yield FieldVerdict(Outcome.REFUSED, fault, {("extensions", position): entry}, Scope.REMOVAL)


def _why_held(observed: Observed, entry: Extension) -> str:
    if never_started(observed) or _stops_every_pod(observed, entry):
        return ""
    if reason := observed.used_extensions.get(entry.name):
        return reason
    if any(in_the_way(observed)):
        return f"the data kept for a rollback may use it. To fix: pgherd upgrade {observed.key.name} --confirm"
    return ""


def _stops_every_pod(observed: Observed, entry: Extension) -> bool:
    """True if no member can start because of this image. Its removal is then the repair."""
    pods = list(observed.pods)
    return bool(pods) and all(
        any(entry.image in text or text.startswith(f"container {entry.volume_name}:") for text in troubles(pod))
        for pod in pods
    )
