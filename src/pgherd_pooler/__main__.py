"""``python -m pgherd_pooler``: the main process of the pooler container."""

import os
import sys

from pgherd_pooler.configuration import SettingError
from pgherd_pooler.main import main

if __name__ == "__main__":
    try:
        sys.exit(main(os.environ))
    except SettingError as error:
        sys.exit(f"pooler: {error}")
