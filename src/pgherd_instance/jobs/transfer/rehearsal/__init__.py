"""Does the work of the switch before it is requested, so that no step first fails while writes are stopped.

* :mod:`trial` creates the definitions in a :mod:`scratch` database. It is part of ``--check``.
* :mod:`run` is the worker's last step before "ready to switch". It copies the remaining :mod:`content`, and tries the
  fence, the cleanup and the way back (:mod:`endings`).

Invariant: the source's clients never wait. The source is only read, or changed in a transaction that is rolled back
and gives up a lock that is not free.
"""
