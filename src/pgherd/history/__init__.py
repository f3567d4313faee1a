"""The change history of a cluster: steps, their causes and their outcome. This package does no I/O.

Invariant: a step is recorded before it starts, so an operator crash leaves no gap. The next operator can tell from its
own plan whether the step was done: a step that is planned again was not.

=============  =====================================================================================
``ledger``     the record itself: entries with their causes and steps
``recording``  how a pass changes it
``causes``     the manifest as it was handled last, and what differs from it now
``durations``  how long steps took, for the next forecast
``pages``      the form in which it is stored: the newest entries as plain JSON, older ones compressed
``failovers``  changes of the leader that nobody asked for, from what Patroni keeps itself
=============  =====================================================================================
"""
