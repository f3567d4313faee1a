"""The data on the volume. A *generation* is the data with one system identifier, and a *switch* replaces one.

* :mod:`history` is the record in each data directory, and :mod:`previous` the data that is kept for a rollback.
* :mod:`switch` swaps the primary's data and commits that in the DCS. :mod:`join` follows the DCS on all members. Both
  resume from the :mod:`journal` after a crash.
* :mod:`fallback` and :mod:`second_copy` keep a replica's old data while only the leader has the new data.
  :mod:`stranded` reports a member whose leader is gone.
* :mod:`diverged` keeps the commits that a rewind would overwrite.
* :mod:`deletion` guards and logs the deletion of a generation.
"""
