"""The gate with which a new primary rejects its clients while unique indexes may be out of order."""

GATE_SETTING = "pgherd.closed_gate"
"""Parameter that is ``on`` while the gate is closed."""
