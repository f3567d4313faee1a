"""Finds what would prevent a transfer, and leaves no change.

* :mod:`preflight` checks both servers, their :mod:`capacity`, and each database (:mod:`per_database`,
  :mod:`other_transfers`). :mod:`trial` creates the definitions in a scratch database.
* :mod:`survey` checks the source before the cluster exists.
"""
