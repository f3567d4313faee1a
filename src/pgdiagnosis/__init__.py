"""Explains why a PostgreSQL server is slow. Pure: it does no I/O, reads no clock, and knows nothing of Kubernetes.

::

    sessions, each second ─► charging ─► Frame ─┬─► diagnosis ─► causes ─► incidents
    counters, plans, log ───────────────►       └─► usual ───────┘

A :class:`~pgdiagnosis.frames.Frame` sums up ten seconds. Each second in which a session is busy or waits is charged to
one statement, blocker or resource. The ``rules`` compare a frame with the usual one, and the cause that holds up the
most sessions comes first.

Times are Unix timestamps. The structs are stored on volumes and read by other versions: add fields with defaults, and
never rename one.
"""
