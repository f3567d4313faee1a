"""Copies the rows, and proves that they are equal.

* :mod:`first_copy` starts the logical :mod:`replication`. :mod:`replication_errors` explains why it fails.
* :mod:`direct` copies what replication omits, without disturbing the user's own subscribers.
* :mod:`compare` compares each table while clients write.
* :mod:`publisher_guard`, :mod:`rate` and :mod:`subscription_limit` limit the source's WAL, reads and connections.
"""
