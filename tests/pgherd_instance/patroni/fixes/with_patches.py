"""``python -m tests.pgherd_instance.patroni.fixes.with_patches SCRIPT OPTION…``: runs a script with our Patroni."""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path

from pgherd_instance.patroni.__main__ import install
from pgherd_instance.system import supervision


def main() -> None:
    script = Path(sys.argv.pop(1))
    sys.path.insert(0, str(script.parent))
    report = import_module(script.stem)
    supervision.patroni_file().parent.mkdir()
    supervision.patroni_file().write_text("{}")
    install(with_etcd="--etcd" in report.NEEDS)
    report.main(report.__doc__, report.CASES, report.NEEDS)


if __name__ == "__main__":
    main()
