"""``python -m tests.pgherd_instance.patroni.fixes.reproduce FIX SERVERS``: runs the cases of a fix.

Prints two JSON objects in a list: whether each case happens with the original Patroni, and with ours. Patroni's threads
never end and its settings are global, so each case runs in its own process.
"""

from __future__ import annotations

import faulthandler
import json
import os
import sys
import traceback
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

from pgherd_instance.patroni.__main__ import install
from pgherd_instance.postgres import connection

HAPPENS, DOES_NOT_HAPPEN = 10, 11
PATIENCE = int(os.environ.get("PGHERD_PATIENCE", "240"))


def name(case: Any) -> str:
    """A case is a function, or a ``partial`` with the keywords of one variant."""
    return getattr(case, "__name__", None) or f"{case.func.__name__} {case.keywords}"


def happens(case: Callable[[object], bool], setting: object) -> bool:
    if (child := os.fork()) == 0:
        try:
            os.dup2(2, 1)
            faulthandler.dump_traceback_later(PATIENCE, exit=True)
            os._exit(HAPPENS if case(setting) else DOES_NOT_HAPPEN)
        finally:
            traceback.print_exc()
            os._exit(1)
    # In a PID namespace, this also reaps the postmasters.
    while (ended := os.wait())[0] != child:
        pass
    status = os.waitstatus_to_exitcode(ended[1])
    assert status in (HAPPENS, DOES_NOT_HAPPEN), f"{name(case)} ended with status {status}"
    return status == HAPPENS


def main(fix: str, servers: str) -> None:
    import patroni.postgresql  # noqa: F401 - Patroni's circular imports need this one first

    from tests.pgherd_instance.patroni.fixes.setting import Setting

    cases = import_module(f"{__package__}.defects.{fix}").CASES
    folder, addresses = Path(os.environ["PGHERD_POD_ROOT"]), json.loads(servers)

    def outcomes(mode: str) -> dict[str, bool]:
        settings = (Setting(folder, f"{fix}-{mode}-{number}", **addresses) for number in range(len(cases)))
        return {name(case): happens(case, setting) for case, setting in zip(cases, settings, strict=True)}

    original = outcomes("original")
    connection.patroni_file().parent.mkdir()
    connection.patroni_file().write_text("{}")
    install(with_etcd="etcd" in addresses)
    json.dump([original, outcomes("patched")], sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
