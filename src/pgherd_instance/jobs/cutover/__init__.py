"""What upgrades, restores and rollbacks share while the old server runs: the checks, and stopping that server."""
