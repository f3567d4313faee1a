"""Render the page "Conditions" from :mod:`pgherd.api.conditions` and its evidence, for ``reference_docs.py``."""

from __future__ import annotations

from pgherd.api.conditions import REASONS
from pgherd.api.evidence import EVIDENCE, GRACE

PAGE = """\
# Conditions

<!-- Generated from api/conditions.py and api/evidence.py by reference_docs.py. Do not edit. -->

A condition is good only on recent evidence. Without it, its status and reason are `Unknown`, and the message says what
could not be read. A gap of less than {grace:.0f} seconds changes nothing, and neither does a restart of the operator.
While no operator runs, the status keeps its last content.

## Evidence

The ages assume Patroni's default `loop_wait`. "Watched" means that Kubernetes reports each change at once.

| Condition | Good if | Evidence | Maximum age |
|---|---|---|---|
{evidence}

`Reconciling` and `Stalled` are absent instead of `False`. `Stalled=Unknown` does not mean that evidence is missing.
It names a problem that may still pass, and becomes `True` if the problem lasts. Until then, `helm --wait` waits.
`Responsive` stays `False` for 30 seconds after its cause has ended.

Spilo, earlier images and pods without their sampler do not
inspect their server. `InSync` then has the reason `NotChecked`, and the catalogs are read only at a resync.

## Reasons

| Condition | Reason | Meaning |
|---|---|---|
{reasons}
"""


def conditions_page() -> str:
    evidence = (f"| `{kind}` | `{one.good}` | {one.source} | {one.age} |" for kind, one in EVIDENCE.items())
    reasons = (f"| `{kind}` | `{reason}` | {text} |" for kind in REASONS for reason, text in REASONS[kind].items())
    return PAGE.format(grace=GRACE, evidence="\n".join(evidence), reasons="\n".join(reasons))
