"""Render the page "Conditions" from :mod:`pgherd.conditions.table`, for ``reference_docs.py``."""

from __future__ import annotations

from pgherd.conditions.table import CONDITIONS, GRACE, Meaning, Severity

PAGE = """\
# Conditions

<!-- Generated from conditions/table.py by reference_docs.py. Do not edit. -->

A condition is good only on recent evidence. Without it, its status and reason are `Unknown`, and the message says what
could not be read. A gap of less than {grace:.0f} seconds changes nothing, and neither does a restart of the operator.
While no operator runs, the status keeps its last content.

## Evidence

The ages assume Patroni's default `loop_wait`. "Watched" means that Kubernetes reports each change at once.

| Condition | Topic | Good if | Evidence | Maximum age |
|---|---|---|---|---|
{evidence}

`Reconciling` and `Stalled` are absent instead of `False`. `Stalled=Unknown` does not mean that evidence is missing.
It names a problem that may still pass, and becomes `True` if the problem lasts. Until then, `helm --wait` waits.
`Responsive` stays `False` for 30 seconds after its cause has ended.

Spilo and pods without their sampler do not
inspect their server. `InSync` then has the reason `NotChecked`, and the catalogs are read only at a resync.

## Reasons

Three severities mean that the cluster is not healthy. A *passing* problem is normal during a change, a *warning* may
end by itself, and *action* lasts until you act. Each links to its cure.

| Condition | Reason | Severity | Meaning |
|---|---|---|---|
{reasons}
"""


def conditions_page() -> str:
    evidence = (
        f"| `{kind}` | {one.topic} | `{one.good}` | {one.evidence.source} | {one.evidence.age} |"
        for kind, one in CONDITIONS.items()
    )
    reasons = (
        f"| `{kind}` | `{reason}` | {_severity(meaning, one.cure)} | {meaning.text} |"
        for kind, one in CONDITIONS.items()
        for reason, meaning in one.reasons.items()
    )
    return PAGE.format(grace=GRACE, evidence="\n".join(evidence), reasons="\n".join(reasons))


def _severity(meaning: Meaning, usual_cure: str) -> str:
    name = meaning.severity.name.lower()
    return name if meaning.severity < Severity.PASSING else f"[{name}](../{meaning.cure or usual_cure})"
