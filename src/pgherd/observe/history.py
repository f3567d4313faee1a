"""Reads a cluster's stored history (see :mod:`pgherd.history`)."""

from __future__ import annotations

from pgherd.facts.key import Key
from pgherd.history.earlier_entries import with_intent
from pgherd.history.ledger import Entry
from pgherd.history.pages import history_of, load, older
from pgherd.history.recording import Times, rested
from pgherd.kube.reader import Reader
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS


async def read_history(kube: Reader, cluster: Key) -> tuple[Entry, ...]:
    """Return all entries, oldest first.

    A change without client impact stays open in the ConfigMap until the next one. Its end is taken from the status.
    """
    stored = await kube.find(CONFIG_MAPS.whole().at(cluster.namespace, history_of(cluster.name)))
    if stored is None:
        return ()
    ledger = load(stored.get("data") or {})
    if ledger.open:
        resource = await kube.find(POSTGRESQLS.at(*cluster))
        if resource is not None and (since := resource.reconciled_since()) is not None:
            ledger = rested(ledger, since, Times(since, since))
    return with_intent((*older(stored.get("binaryData") or {}), *ledger.entries), ledger.spec)
