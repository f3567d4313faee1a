"""Tells an object which cluster to name while its own accepts no writes.

The operator never moves a Secret to another cluster by itself. Each object's owner chooses who gets its password.
"""

from __future__ import annotations

from pgherd.desired.tenants.pair import Lineage, Pair, Past
from pgherd.facts.objects.tenants import Answer, DatabaseRequest, TenantReason


def with_directions(answer: Answer, request: DatabaseRequest, pair: Pair) -> Answer:
    """Add the way to the data to the answer of a waiting object."""
    if answer.reason is not TenantReason.WAITING_FOR_CLUSTER:
        return answer
    own = pair.own
    way = _from_standby(own, request, pair) if own is not None and own.is_standby else _from_lost(request, pair)
    return Answer(answer.reason, f"{answer.message}. {way}") if way else answer


def _from_standby(standby: Lineage, request: DatabaseRequest, pair: Pair) -> str:
    """Follow the sources, which the owners of this data have chosen, up to the one that is no standby."""
    chain = [standby]
    while chain[-1].is_standby:
        source = pair.source_of(chain[-1])
        if chain[-1].is_changing_role or source in chain:
            return "Wait until the switch between clusters has ended"
        if source is None:
            place = chain[-1].source_host or "an archive"
            fix = "apply this object where that cluster runs, with its name in spec.cluster, and use the Secret there"
            return f"Its data comes from {place}, which this operator does not manage. To write: {fix}"
        chain.append(source)
    return f"Cluster {chain[-1].cluster} has the right to write. To fix: {_move(request, chain[-1], standby)}"


def _from_lost(request: DatabaseRequest, pair: Pair) -> str:
    """Name the only promoted standby that can have replaced the cluster. It may also be a copy for tests."""
    if pair.own is not None and pair.own.accepts_writes:
        return ""
    heirs = [one for one in pair.known.values() if one.accepts_writes and _may_succeed(one, request, pair)]
    if len(heirs) != 1:
        return ""
    fix = _move(request, heirs[0], pair.own)
    return f"The standby {heirs[0].cluster} was promoted. If it has replaced {pair.cluster}: {fix}"


def _may_succeed(other: Lineage, request: DatabaseRequest, pair: Pair) -> bool:
    if other.cluster.namespace != pair.cluster.namespace or not isinstance(other.past, Past):
        return False
    if pair.own is not None:
        return pair.source_of(other) == pair.own
    had_data = request.served_by == pair.cluster
    return had_data and pair.is_orphan(other) and other.consent.admits(request.metadata.namespace)


def _move(request: DatabaseRequest, target: Lineage, named: Lineage | None) -> str:
    edit = f"set spec.cluster to {{namespace: {target.cluster.namespace}, name: {target.cluster.name}}}"
    if named is None or _offers_the_same(request, target, named):
        return edit
    return f"the owner of cluster {target.cluster} must copy spec.tenants from {named.cluster}. Then {edit}"


def _offers_the_same(request: DatabaseRequest, target: Lineage, named: Lineage) -> bool:
    theirs, ours = target.consent, named.consent
    assigned = [{name for name, to in (one.assign or {}).items() if to == str(request.key)} for one in (theirs, ours)]
    has_extensions = {*(request.spec.get("extensions") or ())} <= {*(theirs.extensions or ())}
    return theirs.admits(request.metadata.namespace) and has_extensions and assigned[0] == assigned[1]
