"""Decides whether an object holds the database and the login of a record.

An object *claims* them through the cluster that last served it with that database, and through the one that it names.
The strongest of both claims counts.

=================================================================  ===========
The claim is through                                               Hold
=================================================================  ===========
this cluster                                                       here
a partner                                                          partner
another cluster at which it is ready, and no partner is hidden     none
any other cluster: it may be a source that was lost                unknown
=================================================================  ===========

An absent object may exist in the Kubernetes of a hidden partner. If this cluster does not admit the namespace, only the
consent of a partner that has served the object keeps the hold. A tenant can edit the name, but not that fact.
"""

from __future__ import annotations

from enum import IntEnum

from pgherd.desired.tenants.offer import Offer
from pgherd.desired.tenants.pair import Pair
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.facts.key import Key
from pgherd.facts.objects.tenants import DatabaseRequest
from pgherd.facts.unknown import Unknown


class Hold(IntEnum):
    """In the order of their strength. Only ``NONE`` lets a database be disabled, dropped or assigned to another."""

    NONE = 0
    UNKNOWN = 1
    PARTNER = 2
    HERE = 3


def hold_of(request: DatabaseRequest | Unknown | None, record: TenantRecord, offer: Offer, pair: Pair) -> Hold:
    """Return the hold of the record's object. One that is refused elsewhere keeps what it had."""
    if isinstance(request, Unknown):
        return Hold.UNKNOWN
    if request is None:
        return _in_doubt(pair)
    served_by = request.served_by if request.status.database == record.database else None
    if not offer.consent.admits(record.owner.namespace):
        return _without_consent(served_by, record.owner.namespace, pair)
    is_wanted = request.served_by is None or record.database in offer.databases_for(request.key)
    claims = filter(None, (served_by, request.cluster if is_wanted else None))
    return max((_through(cluster, request, pair) for cluster in claims), default=Hold.NONE)


def _through(cluster: Key, request: DatabaseRequest, pair: Pair) -> Hold:
    if cluster == pair.cluster:
        return Hold.HERE
    if cluster in pair.partners:
        return Hold.PARTNER
    return _in_doubt(pair) if request.is_ready and cluster in pair.known else Hold.UNKNOWN


def _without_consent(served_by: Key | None, namespace: str, pair: Pair) -> Hold:
    if served_by is None or served_by == pair.cluster:
        return Hold.NONE
    if (partner := pair.trusted(served_by)) is not None:
        return Hold.PARTNER if partner.consent.admits(namespace) else Hold.NONE
    return _in_doubt(pair)


def _in_doubt(pair: Pair) -> Hold:
    return Hold.UNKNOWN if pair.has_hidden_partner else Hold.NONE
