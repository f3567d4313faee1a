"""The access to both servers, which all steps share.

* :mod:`sides` has the sessions, :mod:`state` the stored facts, and :mod:`fence` stops the writes to a database.
* :mod:`visits` takes a step in many databases.
* :mod:`tables` lists what moves, and :mod:`left_out` what stays.
* :mod:`failures` and :mod:`services` describe errors and their fixes.
"""
