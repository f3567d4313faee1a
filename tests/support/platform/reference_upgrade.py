"""Stands in for ``/scripts/inplace_upgrade.py`` of the Zalando image in one of our pods (spec instance 1.19).

It follows the same contract. Its one argument is the number of members. The target version comes from
``SPILO_CONFIGURATION``, else from ``PGVERSION``. It exits with 0, or with 1 and the reason as its last line. It writes
nothing to the pod object. The program that it replaced, ``engine.py`` in the same folder, does the work.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

if len(sys.argv) != 2 or not sys.argv[1].isdecimal():
    sys.exit(2)
folder = json.loads(os.environ["SPILO_CONFIGURATION"])["postgresql"].get("bin_dir", "")
version = folder.split("/")[-2] if folder else os.environ["PGVERSION"]
data = Path(f"{os.environ.get('PGHERD_POD_ROOT', '')}{os.environ['PGROOT']}/data")
if int((data / "PG_VERSION").read_text()) >= int(version):
    sys.exit(0)
environment = {name: value for name, value in os.environ.items() if name != "PGHERD_OPERATION"}
command = [sys.executable, str(Path(__file__).with_name("engine.py")), sys.argv[1]]
if subprocess.run(command, env={**environment, "PGVERSION": version}, check=False).returncode:
    sys.exit(1)
# The data is swapped while the pod's main program restarts, which ends every other process here.
sys.stdout.write("upgraded\n")
