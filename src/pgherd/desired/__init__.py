"""Desired state of a cluster's child objects: pure functions from resource, configuration and facts to manifests."""
