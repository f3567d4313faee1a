"""Ships PostgreSQL's CSV logs to a bucket (spec instance 1.22).

Invariant: every byte of a log file is in exactly one object. It first goes into a compressed file on the volume
(``spool``), so that it survives PostgreSQL's reuse of the log file, and from there to the store (``upload``).

The program runs only when it is due, and reports through Patroni's tag ``logs`` (``report``).
"""
