"""Patroni's configuration: bootstrap settings for new clusters and patches for running ones."""
