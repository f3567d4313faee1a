"""Ends a transfer: the :mod:`cleanup` of its objects, and the :mod:`abandonment` of a server that is gone."""
