"""Turns the pod's environment into Patroni's configuration.

``environment`` parses the variables and ``machine`` inspects the host. ``configuration`` is a pure function of both,
and the other modules supply its parts.
"""
