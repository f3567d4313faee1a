"""Shows the progress of a transfer (:mod:`pgjobs.transfer_progress`). Nothing here affects the transfer itself.

The load on the servers does not grow with the number of databases or of open pages. The worker records its report on
each database in the :mod:`journal`. The :mod:`query` adds the lag and the tables of one database, and all callers share
its readings.
"""
