"""Patroni's store, the DCS: Kubernetes objects or etcd.

Patroni's own classes read both. :class:`~pgherd_instance.dcs.writes.Writes` has the changes that they lack, with one
implementation for each store. With etcd, the pods also keep :mod:`~pgherd_instance.dcs.copies` in Kubernetes.
"""
