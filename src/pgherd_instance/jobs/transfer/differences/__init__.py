"""Lists each difference between source and target, apart from the rows.

Invariant: **the switch begins only if the user has accepted every difference that an application can notice.**

* :mod:`intended` lists those that the transfer has caused itself, each with its reason.
* :mod:`objects` compares all :mod:`catalogs` that the servers have, by their :mod:`columns` and :mod:`privileges`.
  :mod:`of_roles` and :mod:`of_database` compare the properties. :mod:`verdicts` separates notes from the rest.
* :mod:`review` does this for the worker, and keeps the list in the :mod:`store`. :mod:`forecast` does it for the check,
  and :mod:`since_switch` for the way back.
"""
