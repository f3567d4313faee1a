"""The command line: one module per group of commands, each with ``add(verbs)``.

Each parser sets ``run``, a function of (options, variables) that returns the exit status. Imports are deferred because
without the archiver, ``wal-push`` starts once per file.
"""

from __future__ import annotations

import argparse
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    Verbs = argparse._SubParsersAction[argparse.ArgumentParser]
