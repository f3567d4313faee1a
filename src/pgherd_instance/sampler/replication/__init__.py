"""Proves that this member replicates, and publishes the verdict (:mod:`pgjobs.replication`).

There is one test for all faults: the member must soon reach each position that its source has offered. A quiet source
offers nothing new, so it passes. The known causes only explain a failed test.

``reading`` is this end, and ``stream`` and ``archive`` ask the other one. ``verdict`` is pure, and ``watch`` runs them.
"""
