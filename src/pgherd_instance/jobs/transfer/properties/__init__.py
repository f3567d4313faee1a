"""Copies what no dump of a database contains.

These are the :mod:`roles` with the applications' :mod:`logins`, the properties of the :mod:`new_database`, and the
:mod:`server_settings` that change the meaning of queries. The :mod:`ledger` lets a cancellation undo each change.
"""
