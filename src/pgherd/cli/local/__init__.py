"""The local cluster: ``up``, ``down`` and ``local``. No other part of pgherd imports localkube."""
