"""Finds out whether a migration tool is safe to run again. It does no I/O.

A tool skips the migrations that it has recorded in its history table. So it is safe to run again unless it has
committed a change after its last record. A statement counts as a change until it is proved to be none.

* ``relay`` pairs the requests and answers of a connection, and ``messages`` splits both streams.
* ``commands`` recognizes the tool's records, and chooses the statements that need a proof.
* ``probe`` is the query with which PostgreSQL gives that proof.
* ``ledger`` follows the transactions, and has the verdict.
* ``other_sessions`` knows the extensions that commit where no probe can see it.
* ``targets`` knows the commands that can continue after a recorded migration.
"""
