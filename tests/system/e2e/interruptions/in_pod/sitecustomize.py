"""Lets a pod wait at the end of a phase of its journal, for as long as ``hold-journal`` on its volume names that phase.

Python imports this file at its start, if ``PYTHONPATH`` has this folder.
"""

import sys


def _before_rename(event, arguments):
    if event != "os.rename" or not str(arguments[1]).endswith("/pgroot/upgrade/journal.json"):
        return
    import contextlib
    import json
    import time
    from pathlib import Path

    journal = Path(arguments[1])
    volume = journal.parents[2]
    with contextlib.suppress(FileNotFoundError):
        while (volume / "hold-journal").read_text() == json.loads(journal.read_text())["phase"]:
            (volume / "journal-held").touch()
            time.sleep(0.05)


sys.addaudithook(_before_rename)
