"""Keeps the garbage collector away from a command's modules, which stay in memory until the exit.

Most commands spend their time importing. Collecting garbage then, and again at exit, adds a tenth to that.
"""

from __future__ import annotations

import atexit
import gc

WHILE_IMPORTING, WHILE_WORKING = 500_000, 10_000
"""New objects between two collections. The imports of the planner create about 300,000."""


def postpone() -> None:
    """Collect no garbage during the imports, or at the exit."""
    gc.set_threshold(WHILE_IMPORTING)
    atexit.register(gc.freeze)


def resume() -> None:
    """Collect garbage again, but only among new objects. A threshold that the command has set stays."""
    if gc.get_threshold()[0] == WHILE_IMPORTING:
        gc.freeze()
        gc.set_threshold(WHILE_WORKING)
