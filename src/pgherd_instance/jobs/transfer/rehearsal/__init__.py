"""Does the work of the switch before it is requested, so that no step first fails while writes are stopped.

* :mod:`run` is the worker's last step before "ready to switch". It copies the remaining content, and tries the
  fence, the cleanup and the way back (:mod:`endings`).
* :mod:`scratch` provides databases that exist for one trial.

Invariant: the source is only read, or changed in a transaction that is rolled back. That never waits for a lock of a
client, and never excludes readers. Only the way back's disabled subscription is really created, and dropped again.
"""
