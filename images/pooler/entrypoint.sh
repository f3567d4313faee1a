#!/bin/sh
# Keep this file name: existing manifests refer to it.
PYTHONPATH=/usr/lib/pgherd exec python3 -B -m pgherd_pooler
