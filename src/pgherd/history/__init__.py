"""The change history of a cluster: steps, their causes and their outcome. This package does no I/O.

Invariant: a step is recorded before it starts, so an operator crash leaves no gap. The next operator can tell from its
own plan whether the step was done: a step that is planned again was not.

===================  =====================================================================================
``ledger``           the data types: entries with their causes and steps
``recording``        updates in each pass
``causes``           changes since the manifest and configuration were last reconciled
``edits``            a change of the manifest in the user's terms
``requests``         the request and the result of an operation
``durations``        measured step durations, for the next forecast
``pages``            the storage format: recent entries as JSON, older ones compressed
``failovers``        unplanned leader changes, from Patroni's timeline history
``earlier_entries``  the intent of entries that operators of earlier versions have written
``intent``           words for edits and requests, also in previews
``sentences``        descriptions of entries for users
===================  =====================================================================================
"""
