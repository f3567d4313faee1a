"""``python -m pgherd_instance.supervise DATA PATRONI_YML``: the published name of the supervisor's process."""

import sys

from pgherd_instance.supervisor.loop import main

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
