"""Each benchmark finds its imports when it is started as ``benchmarks/README.md`` says."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

BENCHMARKS = Path(__file__).resolve().parents[2] / "benchmarks"

# One process imports pgherd once for all scripts. Each gets the search path of `python SCRIPT`, and none of the modules
# that an earlier script found by extending that path.
IMPORT_EACH = """
import runpy, sys
from pathlib import Path

scripts = [Path(name) for name in sys.argv[1:]]
uninstalled = {"tests", *(script.stem for script in scripts)}
search_path = sys.path[:]
for script in scripts:
    sys.path[:] = [str(script.parent), *search_path]
    for name in list(sys.modules):
        if name.partition(".")[0] in uninstalled:
            del sys.modules[name]
    try:
        runpy.run_path(str(script))
        print(f"{script.name}: imported")
    except ImportError as error:
        print(f"{script.name}: {error}")
"""


def test_each_benchmark_can_be_imported_without_pythonpath() -> None:
    scripts = sorted(BENCHMARKS.glob("*.py"))
    assert scripts
    output = subprocess.check_output([sys.executable, "-I", "-c", IMPORT_EACH, *scripts], text=True)
    assert output.splitlines() == [f"{script.name}: imported" for script in scripts]
