"""Sends a masked copy of one database to a receiver or into a file (:mod:`pgjobs.masking`).

Invariant: raw rows and the key stay in the source's server. This process gets only masked rows, and reports the errors
of statements that read rows by their code and table.
"""
