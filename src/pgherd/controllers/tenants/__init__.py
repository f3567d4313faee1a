"""Serves the ``PostgresDatabase`` objects of each cluster.

A cluster's pass hands over a :mod:`host`. A *round* (:mod:`rounds`) then decides which objects are served, and
*visits* (:mod:`visits`) those whose facts have changed. All passes also report to :mod:`lineages`, because an object
holds its data on both clusters of a pair.

The cluster's :mod:`templates` have further rounds, which ask :mod:`sources` for the other side's consent.

Rounds have their own queue. A tenant can hold a lock on its role or its database, and 200 new databases take many
seconds. Within the pass, either would delay a switchover.
"""
