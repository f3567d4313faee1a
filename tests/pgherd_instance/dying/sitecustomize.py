"""Imported by each Python of a pod that has this folder in its PYTHONPATH.

``PGHERD_TEST_DEATH=before:link`` kills the process when it is about to write this phase into the journal of an upgrade,
``after:link`` right after it has.
"""

import os
import signal

when, _, phase = os.environ.get("PGHERD_TEST_DEATH", "").partition(":")
if phase:
    try:
        from pgherd_instance.generations import journal
    except ImportError:  # an earlier version
        from pgherd_instance.upgrade import journal

    write = journal.write

    def dying_write(place, entry):
        due = entry.phase == phase
        if due and when == "before":
            os.kill(os.getpid(), signal.SIGKILL)
        written = write(place, entry)
        if due:
            os.kill(os.getpid(), signal.SIGKILL)
        return written

    journal.write = dying_write
