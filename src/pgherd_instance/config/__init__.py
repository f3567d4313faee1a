"""Turns the pod's environment into Patroni's configuration."""
