"""Entry point of the self-contained program. Like ``python -m``, it can also start modules such as the console."""

import runpy
import sys

if sys.argv[1:2] == ["-m"]:
    sys.argv = sys.argv[2:]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
else:
    from pgherd.cli import main

    main()
